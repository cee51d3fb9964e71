package packaging_test

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

// Shows F33.
func TestClusterManifestsKeepNodesReadyAndTheirConfigurationIsRight(t *testing.T) {
	t.Parallel()
	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), "kubernetes/cluster")
	if err != nil {
		t.Fatal(err)
	}
	var service corev1.Service
	var config corev1.ConfigMap
	var deployment appsv1.Deployment
	var budget policyv1.PodDisruptionBudget
	kinds := map[string]any{"Service": &service, "ConfigMap": &config, "Deployment": &deployment, "PodDisruptionBudget": &budget}
	for _, r := range resources.Resources() {
		if err := yaml.UnmarshalStrict([]byte(r.MustYaml()), kinds[r.GetKind()]); err != nil {
			t.Errorf("%s: %v", r.GetKind(), err)
		}
		delete(kinds, r.GetKind())
	}
	if len(kinds) > 0 {
		t.Fatalf("missing: %v", kinds)
	}
	pod := deployment.Spec.Template
	for _, selector := range []map[string]string{service.Spec.Selector, deployment.Spec.Selector.MatchLabels, budget.Spec.Selector.MatchLabels} {
		if !maps.Equal(selector, pod.Labels) {
			t.Errorf("the selector %v does not find the pods", selector)
		}
	}
	if stopped := deployment.Spec.Strategy.RollingUpdate.MaxUnavailable.IntValue(); stopped != 0 {
		t.Errorf("a rollout stops %d pods before a new one is ready", stopped)
	}
	if evicted := budget.Spec.MaxUnavailable.IntValue(); evicted < 1 || evicted >= int(*deployment.Spec.Replicas) {
		t.Errorf("the budget allows %d of %d pods to be evicted", evicted, *deployment.Spec.Replicas)
	}
	container := pod.Spec.Containers[0]
	if pod.Spec.Volumes[0].ConfigMap.Name != config.Name || !strings.HasSuffix(container.Image, ":"+version(t)) {
		t.Errorf("the pods do not have the configuration %s, or have another image: %s", config.Name, container.Image)
	}

	file := filepath.Join(t.TempDir(), "tidewire.yaml")
	if err := os.WriteFile(file, []byte(config.Data["tidewire.yaml"]), 0o600); err != nil {
		t.Fatal(err)
	}
	server := exec.Command(dist+"/image/linux/amd64/tidewire", "serve", "-c", file, "--print-config")
	server.Env = []string{
		"JWT_SECRET=0123456789abcdef0123456789abcdef", "SHOP_KEY=0123456789abcdef", "ENGINE_URL=postgres://127.0.0.1/shop",
		container.Env[0].Name + "=tidewire-5d9c7b6f4d-x2x7q",
	}
	if out, err := server.CombinedOutput(); err != nil || !strings.Contains(string(out), "name: tidewire-5d9c7b6f4d-x2x7q") {
		t.Errorf("the configuration: %v: %s", err, out)
	}
}
