version: "2"
run:
  build-tags: [long, soak, system]
linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - bodyclose
    - copyloopvar
    - durationcheck
    - errorlint
    - gocheckcompilerdirectives
    - misspell
    - nolintlint
    - unconvert
  settings:
    errcheck:
      # Closing what was only read, and writing to a stream whose reader may be
      # gone, have no error that anybody could act on.
      exclude-functions:
        - (io.Closer).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (net.PacketConn).Close
        - (*os.File).Close
        - (net/http.ResponseWriter).Write
        - io.WriteString
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    staticcheck:
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, "-QF*"]
  exclusions:
    rules:
      - path: _test\.go # a test checks what it is about
        linters: [errcheck]
formatters:
  enable: [gofmt]
