package original

import (
	"iter"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/contents"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func init() { contents.ListOriginal = listPrefix }

// searchable is implemented by the models of this package.
type searchable interface {
	// list is like List, but decodes and yields only the entries whose names start with prefix.
	list(prefix string) iter.Seq2[string, any]
}

// listPrefix returns nil unless m is a model of this package. A type that embeds one does not
// count, because it may override List to hide values.
func listPrefix(m model.Lister, prefix string) iter.Seq2[string, any] {
	if s, ok := m.(searchable); ok && contents.SharesPackage[Doc](m) {
		return s.list(prefix)
	}
	return nil
}

// withPrefix is like all, but returns only the entries whose names start with prefix.
func (d *document) withPrefix(prefix string) map[string][]*entry {
	if prefix == "" || d.host == nil {
		return d.all()
	}

	defer d.host.RUnlock(d.host.RLock())
	found := map[string][]*entry{}
	for name, group := range d.names {
		if strings.HasPrefix(name, prefix) {
			found[name] = group
		}
	}
	return found
}
