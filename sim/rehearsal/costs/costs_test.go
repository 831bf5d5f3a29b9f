package costs

import "testing"

func TestAt(t *testing.T) {
	f := File{Sizes: []Size{
		{ValueBytes: 100, RecordBytes: 200, Get: Operation{CPU: 50}},
		{ValueBytes: 1000, RecordBytes: 1100, Get: Operation{CPU: 41}}, // noise can make larger values look cheaper
	}}
	for _, c := range []struct {
		size        int
		record, cpu float64
		within      bool
	}{{0, 200, 50, false}, {100, 200, 50, true}, {550, 650, 45.5, true}, {1000, 1100, 41, true}, {1900, 2000, 41, false}} {
		if got, within := f.At(c.size); got.RecordBytes != c.record || got.Get.CPU != c.cpu || within != c.within {
			t.Errorf("got %+v, %v; want %+v", got, within, c)
		}
	}
}
