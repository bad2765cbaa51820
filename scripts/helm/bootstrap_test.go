package helm

import (
	"reflect"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestBootstrapValuesStayText(t *testing.T) {
	for _, text := range []string{"007", "no", "null", "1e3", "2012-10-17", `a: "b" #c`, "{{ .Release.Name }}", "$(HOME) ${aws:username}", "a\n---\nb\n", "*é<&>\\", " a "} {
		file := func(field string, source any) map[string]any {
			return map[string]any{
				"buckets": map[string]any{text: map[string]any{"tags": map[string]any{text: text}, "quota": 5e12}},
				"users":   map[string]any{text: map[string]any{"access_keys": []any{map[string]any{"access_key": text, field: source}}, "policies": text}},
			}
		}
		all := values(t, "")
		all["bootstrap"] = file("secret_key_from", map[string]any{"name": "123", "key": "true"})
		r := render(t, all)
		var got map[string]any
		must(t, yaml.UnmarshalStrict([]byte(r.configs["holdfast"].Data["bootstrap.yaml"]), &got))
		if want := file("secret_key_file", "/etc/holdfast/bootstrap/keys/123/true"); !reflect.DeepEqual(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Kubernetes rejects a projected volume that has the same path twice.
func TestBootstrapMountsEachSecretKeyOnce(t *testing.T) {
	all := values(t, "")
	must(t, yaml.Unmarshal([]byte(`bootstrap: {users: {
		a: {access_keys: [{access_key: a, secret_key_from: {name: keys, key: one}}, {access_key: b, secret_key_from: {name: keys, key: two}}]},
		b: {access_keys: [{access_key: c, secret_key_from: {name: keys, key: one}}]},
		c: {}}}`), &all))
	var got []string
	for _, v := range render(t, all).statefulSets["holdfast"].Spec.Template.Spec.Volumes {
		if v.Name != "bootstrap" {
			continue
		}
		for _, source := range v.Projected.Sources[1:] {
			got = append(got, source.Secret.Name+" "+source.Secret.Items[0].Key+" "+source.Secret.Items[0].Path)
		}
	}
	if want := []string{"keys one keys/keys/one", "keys two keys/keys/two"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
