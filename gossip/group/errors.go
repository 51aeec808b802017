package group

import "errors"

// Errors returned by a [Host] or a [Group]. Test for them with [errors.Is].
var (
	// ErrJoined is returned by [Host.Join] and [Host.Restore] if the group is running on this node.
	ErrJoined = errors.New("this node has already joined the group")

	// ErrNotAdmitted is returned by [Host.Join] if [Config.Admit] refuses this node.
	ErrNotAdmitted = errors.New("Config.Admit refuses this node")

	// ErrTooManyGroups is returned by [Host.Join] and [Host.Restore] if [HostConfig.MaxGroups] groups
	// are running.
	ErrTooManyGroups = errors.New("this node has too many groups")

	// ErrLastMember is returned by [Group.Leave] if no other member of the group is live. The errors of
	// [gossip.Node.Leave] and [gossip.Node.Decommission] can also wrap it.
	ErrLastMember = errors.New("this node is the last live member")
)
