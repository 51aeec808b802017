package wire

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Members that agree write nearly the same reports. So the short encoding gives a report as its
// differences from the previous one, in about a third of the bytes.

// The bits of a short report's flags.
const (
	reportWaits   = 1 << iota
	reportHasSafe // Safe differs from that of the previous report
	reportHasView // so does View, Outside, or Seats
	reportFlagsEnd
)

// maxReportFields is the maximum number of array elements in a report.
const maxReportFields = replicaFields + 7

func (w *writer) reports(m *message.Message) {
	if m.ReportSum == 0 && len(m.Reports) == 0 && !m.ShortReports {
		w.null()
		return
	}

	header := 1
	if m.ShortReports {
		header++
	}
	l := w.begin(header + maxReportFields*len(m.Reports))
	if m.ShortReports {
		w.null()
	}
	w.uint(m.ReportSum)

	previous := &message.Report{HLC: m.HLC}
	for i := range m.Reports {
		r := &m.Reports[i]
		w.replica(r.Member)
		w.uint(uint64(r.Head))
		if m.ShortReports {
			w.shortReport(r, previous)
		} else {
			w.fullReport(r)
		}
		previous = r
	}
	w.end(l)
}

func (w *writer) fullReport(r *message.Report) {
	w.uint(uint64(r.HLC))
	w.uint(uint64(r.Safe))
	w.hash(r.View)
	w.hash(r.Outside)
	w.bool(r.Waits)
	w.uint(r.Seats)
}

func (w *writer) shortReport(r, previous *message.Report) {
	var f uint64
	if r.Waits {
		f |= reportWaits
	}
	if r.Safe != previous.Safe {
		f |= reportHasSafe
	}
	if r.View != previous.View || r.Outside != previous.Outside || r.Seats != previous.Seats {
		f |= reportHasView
	}

	w.int(int64(r.HLC - previous.HLC))
	w.uint(f)
	if f&reportHasSafe != 0 {
		w.int(int64(r.Safe - previous.Safe))
	}
	if f&reportHasView != 0 {
		w.hash(r.View)
		w.hash(r.Outside)
		w.uint(r.Seats)
	}
}

func (r *reader) reports(m *message.Message) {
	if r.null() {
		return
	}

	l := r.open("reports")
	m.ShortReports = r.null()
	m.ReportSum = r.uint("sum of reports")
	m.Reports = reserve[message.Report](r.maxItems(l, 4, minReport))

	report := message.Report{HLC: m.HLC}
	for r.more(l) {
		report.Member = r.replica()
		report.Head = clock.Version(r.uint("head of a report"))
		if m.ShortReports {
			r.shortReport(&report)
		} else {
			r.fullReport(&report)
		}
		m.Reports = append(m.Reports, report)
	}
	r.close(l, "reports")
}

func (r *reader) fullReport(report *message.Report) {
	report.HLC = clock.Timestamp(r.uint("HLC of a report"))
	report.Safe = clock.Timestamp(r.uint("safe time of a report"))
	report.View = r.hash("view of a report")
	report.Outside = r.hash("outside hash of a report")
	report.Waits = r.bool("waits flag of a report")
	report.Seats = r.uint("seats of a report")
}

// shortReport applies the differences of the next report to the previous one.
func (r *reader) shortReport(report *message.Report) {
	report.HLC += clock.Timestamp(r.int("HLC of a report"))
	f := r.upTo(reportFlagsEnd-1, "flags of a report")
	report.Waits = f&reportWaits != 0
	if f&reportHasSafe != 0 {
		report.Safe += clock.Timestamp(r.int("safe time of a report"))
	}
	if f&reportHasView != 0 {
		report.View = r.hash("view of a report")
		report.Outside = r.hash("outside hash of a report")
		report.Seats = r.uint("seats of a report")
	}
}
