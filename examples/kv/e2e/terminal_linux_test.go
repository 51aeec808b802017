//go:build long || race

package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

// openTerminal returns both ends of a new pseudoterminal. Output written to program can be read
// from screen.
func openTerminal(t *testing.T) (screen, program *os.File) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { screen.Close() })
	var locked, number uint32
	for request, arg := range map[uintptr]*uint32{syscall.TIOCSPTLCK: &locked, syscall.TIOCGPTN: &number} {
		if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, screen.Fd(), request, uintptr(unsafe.Pointer(arg))); errno != 0 {
			t.Fatal(errno)
		}
	}
	program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { program.Close() })
	return screen, program
}

// On a terminal, get ends its output with exactly one newline.
func TestGetOnTerminal(t *testing.T) {
	t.Parallel()
	a := startDaemon(t, "a")
	screen, program := openTerminal(t)
	for value, want := range map[string]string{"v": "v\r\n", "line\n": "line\r\n"} {
		a.put("k", value)
		get := kvCommand(t, a.http, "get", "k")
		get.Stdout = program
		if err := get.Run(); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, 100)
		n, err := screen.Read(got)
		if err != nil || string(got[:n]) != want {
			t.Errorf("get of %q shows %q, %v; want %q", value, got[:n], err, want)
		}
	}
}

// No command passes control characters from a server to a terminal.
func TestCommandsOnTerminal(t *testing.T) {
	t.Parallel()
	const bad = "\x1b[2J\x7f\u009b\u202e"
	quoted, _ := json.Marshal(bad)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/members":
			fmt.Fprintf(w, `[{"name":%s,"state":"alive"}]`, quoted)
		case "/v1/status", "/explain":
			fmt.Fprintf(w, `{"name":%s,"spaces":{},"cause":"","text":%[1]s}`, quoted)
		case "/v1/kv":
			fmt.Fprintf(w, `{%s:"Gw=="}`, quoted)
		case "/v1/watch":
			w.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprintf(w, "event: set\ndata: {\"key\":%s,\"value\":\"Gw==\"}\n\n", quoted)
		case "/v1/kv/refused":
			api.WriteError(w, http.StatusBadRequest, bad)
		case "/v1/kv/page":
			fmt.Fprint(w, bad)
		default:
			w.Header().Set("Content-Type", "application/octet-stream")
			w.Header().Set("X-Content-Type-Options", "nosniff")
			w.Header().Set(api.TokenHeader, "token")
			fmt.Fprint(w, bad)
		}
	}))
	defer server.Close()
	screen, program := openTerminal(t)
	shown := bufio.NewReader(screen)
	for args, want := range map[string]string{
		"get k": `\u202e`, "get page": `\u202e`, "get refused": `\u202e`, "get -json " + bad: `\u202e`, "put -json " + bad + " v": `\u202e`,
		"members": `\u202e`, "members -json": `\u202e`, "status": `\u202e`, "status -json": `\u202e`,
		"explain k": `\u202e`, "explain k -json": `\u202e`, "watch": `\u202e`, "watch -json": `\u202e`,
		"list": `\u202e`, "list -values": `\u202e`, "list -json": `\u202e`, "retire -json " + bad: `\u202e`,
		"import " + t.TempDir() + "/" + bad: `\u202e`, "backup -": "standard output is a terminal",
	} {
		cmd := kvCommand(t, "", append([]string{"-http", server.URL}, strings.Fields(args)...)...)
		cmd.Stdout, cmd.Stderr = program, program
		cmd.Run()
		program.WriteString("\x00") // marks the end
		got, err := shown.ReadString(0)
		if err != nil || strings.ContainsAny(got, "\x1b\x7f\u009b\u202e") || !strings.Contains(got, want) {
			t.Errorf("kv %q shows %q, %v; want %q and no control characters", args, got, err, want)
		}
	}
}
