package contract

// InModule is the parameter of a public type's method Internal, which returns what only Chord's own packages may use.
// Other modules can neither name this type nor write a literal that converts to it. Whatever lies behind such an
// accessor is not part of the released API, even for a program that forges the argument by reflection or type inference.
type InModule struct{ _ struct{} }
