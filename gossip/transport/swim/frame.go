package swim

// memberlist's user messages have no type of their own, so each payload ends in one of these tags.
const (
	datagramTag = 'd'
	queryTag    = 'q' // asks a process for its incarnation
	standingTag = 's' // asks for its standing as well
	replyTag    = 'a'
)

// frameDatagram returns a tagged copy of msg.
func frameDatagram(msg []byte) []byte {
	b := make([]byte, len(msg)+1)
	b[copy(b, msg)] = datagramTag
	return b
}
