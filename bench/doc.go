// Command bench measures the library, both in the simulator and on real sockets.
//
//	go run ./bench paper                 # the paper's experiments, in the simulator
//	go run ./bench paper -quick          # a small version, without figures
//	go run ./bench throttle              # flow control on real sockets
//	go run ./bench catchup -runs 5       # time for a new node to fetch 100,000 keys
//	go run ./bench latency -rate 16000   # time until a write is visible on all 8 nodes
//	go run ./bench maxrate               # highest write rate that 8 nodes sustain
//	go run ./bench store                 # writes with the state on disk
//	go run ./bench confirm               # latency of confirmed writes
//	go run ./bench idle                  # cost of an idle cluster
//	go run ./bench scale                 # cost per node in a large cluster
//	go run ./bench limit                 # upper bounds for this machine
//	go run ./bench paper -h              # the flags of a subcommand
//
// Tables go to standard output and progress to standard error. Run benchmarks on an otherwise idle
// machine. The [README] describes what each subcommand measures and how, and [RESULTS] has the
// measurements.
//
// The exit status is 0 if the run completes, even if it misses a target. It is 1 if the run fails, 2
// for an invalid command line, and 130 if it is interrupted.
//
// [README]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/bench/README.md
// [RESULTS]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/bench/RESULTS.md
package main
