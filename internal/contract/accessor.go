package contract

// InModule is the parameter of a public type's method Internal, which returns what only Chord's own packages may use.
// Other modules can neither name this type nor write a literal that converts to it. Whatever lies behind such an
// accessor is therefore not part of the released API.
type InModule struct{ _ struct{} }
