package dash

import "net/http"

// Lab starts and kills the servers of a development ring. Its errors are of type *Problem.
type Lab interface {
	Start() (id, addr string, err error)
	Kill(id string) error
}

func (d *Dashboard) startProcess(w http.ResponseWriter, _ *http.Request) error {
	if d.o.Lab == nil {
		return errNoLab
	}
	id, addr, err := d.o.Lab.Start()
	if err != nil {
		return err
	}
	d.o.Log.Info().Str("started", addr).Msg("server started from the dashboard")
	w.Header().Set("Content-Type", "application/json") // which is too late afterwards
	w.WriteHeader(http.StatusCreated)
	return writeJSON(w, ref{id, addr})
}

func (d *Dashboard) killProcess(w http.ResponseWriter, r *http.Request) error {
	id := r.PathValue("id")
	switch {
	case d.o.Lab == nil:
		return errNoLab
	case id == d.o.Self:
		return &Problem{http.StatusConflict, "SELF", "this dashboard cannot kill the server that hosts it", "Kill it from another server's dashboard.", false}
	}
	if err := d.o.Lab.Kill(id); err != nil {
		return err
	}
	d.o.Log.Info().Str("killed", id).Msg("server killed from the dashboard")
	w.WriteHeader(http.StatusNoContent)
	return nil
}

var errNoLab = &Problem{http.StatusForbidden, "READ_ONLY", "the dashboard can start and kill servers only in a ring started with chordd --dev", "", false}
