package dataformat

// AdoptedFile is the empty file in the data directory that marks a server as having adopted --peer-to-peer from its ring.
const AdoptedFile = "peer-to-peer"

// PeerSettingsFile is the file in the data directory that holds the other settings that a peer has adopted. Earlier
// releases ignore it.
const PeerSettingsFile = "peer-settings"
