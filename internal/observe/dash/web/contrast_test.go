package web_test

import (
	"fmt"
	"io/fs"
	"math"
	"regexp"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/observe/dash/web"
)

// themes returns the colors of the light and the dark theme by name.
func themes(t *testing.T) map[string]map[string][]float64 {
	t.Helper()
	style, err := fs.ReadFile(web.Files, "style.css")
	if err != nil {
		t.Fatal(err)
	}
	light, dark, found := strings.Cut(string(style), "prefers-color-scheme: dark")
	dark, _, _ = strings.Cut(dark, "/* Text */")
	if !found {
		t.Fatal("style.css has no dark theme")
	}
	return map[string]map[string][]float64{"light": palette(light), "dark": palette(dark)}
}

// TestServerColorsDiffer checks that no two servers get similar colors.
func TestServerColorsDiffer(t *testing.T) {
	const least = 0.13 // distance in Oklab; black and white are 1 apart
	for name, colors := range themes(t) {
		for i := range 8 {
			for j := range i {
				a, b := oklab(colors[fmt.Sprint("c", i)]), oklab(colors[fmt.Sprint("c", j)])
				if got := math.Hypot(a[0]-b[0], math.Hypot(a[1]-b[1], a[2]-b[2])); got < least {
					t.Errorf("%s: --c%d and --c%d are %.3f apart, want at least %.2f", name, j, i, got, least)
				}
			}
		}
	}
}

// TestContrast checks both themes against WCAG 2.2: 4.5:1 for text (1.4.3), 3:1 for graphics and controls (1.4.11).
func TestContrast(t *testing.T) {
	for name, colors := range themes(t) {
		for _, least := range []struct {
			ratio  float64
			colors string
			on     string
		}{
			{4.5, "ink soft link good wait bad move", "sheet tint"},
			{3, "gray c0 c1 c2 c3 c4 c5 c6 c7", "sheet"},
		} {
			for _, c := range strings.Fields(least.colors) {
				for _, on := range strings.Fields(least.on) {
					if colors[c] == nil || colors[on] == nil {
						t.Errorf("%s: --%s or --%s is missing", name, c, on)
					} else if got := contrast(colors[c], colors[on]); got < least.ratio {
						t.Errorf("%s: --%s on --%s has a contrast of %.2f, want %.1f", name, c, on, got, least.ratio)
					}
				}
			}
		}
	}
}

func palette(text string) map[string][]float64 {
	colors := map[string][]float64{}
	for _, m := range regexp.MustCompile(`--(\w+): #([0-9a-f]{6});`).FindAllStringSubmatch(text, -1) {
		var r, g, b uint8
		_, _ = fmt.Sscanf(m[2], "%02x%02x%02x", &r, &g, &b) // it has matched
		colors[m[1]] = []float64{float64(r) / 255, float64(g) / 255, float64(b) / 255}
	}
	return colors
}

func contrast(a, b []float64) float64 {
	x, y := luminance(a), luminance(b)
	return (max(x, y) + 0.05) / (min(x, y) + 0.05)
}

func luminance(rgb []float64) float64 {
	return 0.2126*linear(rgb[0]) + 0.7152*linear(rgb[1]) + 0.0722*linear(rgb[2])
}

// linear removes the sRGB transfer function from one channel.
func linear(c float64) float64 {
	if c <= 0.04045 {
		return c / 12.92
	}
	return math.Pow((c+0.055)/1.055, 2.4)
}

// oklab converts sRGB to Björn Ottosson's Oklab color space, in which distance approximates perceived difference.
func oklab(rgb []float64) [3]float64 {
	r, g, b := linear(rgb[0]), linear(rgb[1]), linear(rgb[2])
	l := math.Cbrt(0.4122*r + 0.5363*g + 0.0514*b)
	m := math.Cbrt(0.2119*r + 0.6807*g + 0.1074*b)
	s := math.Cbrt(0.0883*r + 0.2817*g + 0.6300*b)
	return [3]float64{0.2105*l + 0.7936*m - 0.0041*s, 1.9780*l - 2.4286*m + 0.4506*s, 0.0259*l + 0.7828*m - 0.8087*s}
}
