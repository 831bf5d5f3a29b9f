package redis

import "slices"

// A full store or quota accepts only puts that are marked with node.Op.Shrinks. A value gets that mark in two ways:
//
//   - Commands have only removed or moved elements. Package collection tracks that.
//   - The commands that changed the value lack the flag DenyOOM, so Redis serves them at maxmemory. Some of them add
//     data: XREADGROUP records pending entries, and RENAME creates a key. [Commands] applies this rule to the whole
//     command table, so a command needs no code of its own.

// Reserve is the space that a full store keeps for commands that add data although Redis serves them at maxmemory.
type Reserve interface {
	// MayOverdraw reports whether some of that space is left. If the key is not nil, it also considers the quota of the
	// key's database.
	MayOverdraw(key []byte) bool
}

// Grown reports whether commands have added data to the value that a full store must reject.
func (v *Value) Grown() bool {
	if v.elements != nil {
		return !v.elements.Shrinks()
	}
	return v.edited
}

// Exempt marks the changes so far as ones that a full store accepts, unless the [Reserve] forbids that.
func (v *Value) Exempt() {
	if v.Grown() && v.mayOverdraw(nil) {
		v.exempt()
	}
}

func (v *Value) mayOverdraw(key []byte) bool {
	return v.backing.Reserve == nil || v.backing.Reserve.MayOverdraw(key)
}

func (v *Value) exempt() {
	v.edited = false
	if v.elements != nil {
		v.elements.MarkShrinking()
	}
}

// ExemptScript is like Exempt, for a value that a script has changed with a command that has the flag DenyOOM. Redis
// permits such a command after the script's first write. Nothing else bounds what scripts add, so the exemption also
// ends once the key's database is far above its quota.
func (v *Value) ExemptScript() {
	if v.Grown() && v.mayOverdraw(v.Key()) {
		v.exempt()
	}
}

// exempting runs a command that a full store serves. Data that earlier commands have added to one of the values gets no
// exemption, or a transaction could hide any write behind such a command.
func exempting(values []*Value, run func()) {
	grownBefore := slices.ContainsFunc(values, (*Value).Grown)
	run()
	if grownBefore {
		return
	}
	for _, v := range values {
		v.Exempt()
	}
}

// exemptCommands returns a copy of a command table in which the writes without DenyOOM work in a full store.
func exemptCommands(table []Command) []Command {
	table = slices.Clone(table)
	for i := range table {
		c := &table[i]
		c.Sub = exemptCommands(c.Sub)
		if cache := c.Cache; cache != nil {
			c.Cache = func(v *Value) { exempting([]*Value{v}, func() { cache(v) }) }
		}
		if c.Flags&(Write|DenyOOM) != Write {
			continue
		}
		if parse := c.ParseKey; parse != nil {
			c.ParseKey = func(args [][]byte) (Change, error) {
				do, err := parse(args)
				return func(v *Value, w *Reply) { exempting([]*Value{v}, func() { do(v, w) }) }, err
			}
		}
		if parse := c.ParseTxn; parse != nil {
			c.ParseTxn = func(args [][]byte) ([][]byte, Txn, error) {
				keys, do, err := parse(args)
				return keys, func(values []*Value, w *Reply) { exempting(values, func() { do(values, w) }) }, err
			}
		}
	}
	return table
}
