package doctor

// Severity is how urgently an operator has to act.
type Severity string

// The severities, most urgent first. A Report without findings is OK.
const (
	Now  Severity = "now"
	Soon Severity = "soon"
	Note Severity = "note"
	OK   Severity = "ok"
)

// Report is the diagnosis of a ring.
type Report struct {
	Severity Severity  `json:"severity"` // of the worst finding
	Sentence string    `json:"sentence"` // the headline
	Detail   string    `json:"detail"`   // explains the headline
	Findings []Finding `json:"findings"` // the worst first
}

// Finding is one problem.
type Finding struct {
	ID       string   `json:"id"`
	Severity Severity `json:"severity"`
	Process  string   `json:"process"` // the server's ID; empty if the finding concerns the whole ring
	Addr     string   `json:"addr"`
	Since    Time     `json:"since"`
	What     string   `json:"what"`
	Why      string   `json:"why"` // the evidence
	Do       []Step   `json:"do"`
	Doc      string   `json:"doc"` // URL of the section that explains the finding
}

// Step is one remedy for a Finding.
type Step struct {
	On      string `json:"on"` // the machine to act on; empty for any machine
	Text    string `json:"text"`
	Command string `json:"command"` // shell command; empty if no single command does it
}
