# Reads the output of go test -v. Prints each package's result, and the logs of the tests that did not
# pass. Exits with 1 if a test skipped itself, unless the machine lacks IPv6, which CI cannot install.

/^\trunning tests:/ { listing = 1 }
listing && /^\t\t/ { hung = hung " " $1 }
/^$/ { listing = 0 }

/^=== (RUN|PAUSE|CONT|NAME) / { test = $3; next }
/^ *--- PASS: / { delete logs[$3]; test = ""; next }
/^ *--- (FAIL|SKIP): / {
	if ($2 == "SKIP:" && logs[$3] !~ /no IPv6/) skipped = skipped " " $3
	printf "%s\n%s", $0, logs[$3]
	delete logs[$3]
	test = ""
	next
}
/^(ok  |FAIL|\?   )\t/ {
	if ($1 != "FAIL") split("", logs)
	flush()
	if ($1 != "?") print
	next
}
{ logs[test] = logs[test] $0 "\n" }

# flush prints the output that belongs to no finished test, such as a panic.
function flush(name) {
	for (name in logs) printf "%s", logs[name]
	split("", logs)
	test = ""
}

END {
	flush()
	if (hung != "") print "these tests timed out:" hung # the stacks above can fill a truncated log
	if (skipped != "") {
		print "these tests must not skip in CI:" skipped
		exit 1
	}
}
