package sim

// CheckEpoch and CheckMinority are the former names of CheckTitle.
//
// Deprecated: use CheckTitle.
const (
	CheckEpoch    = CheckTitle
	CheckMinority = CheckTitle
)
