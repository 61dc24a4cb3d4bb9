package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// WithStartupTaint returns a machine config whose kubelet registers with fleet.StartupTaint. That is the only moment at which
// NodeRestriction lets a worker set a taint. It is not among the config's node taints, which Talos would try to restore.
func WithStartupTaint(text []byte) ([]byte, error) {
	taint := fleet.StartupTaint
	return editKubelet(text, func(args *meta.Args, settings *meta.Unstructured) {
		if values := args.ToMap()["register-with-taints"]; len(values) > 0 { // its last value overrides the config file
			(*args)["register-with-taints"] = meta.NewArgValue(values[len(values)-1]+","+taint.String(), nil)
			return
		}
		if settings.Object == nil {
			settings.Object = map[string]any{}
		}
		others, _ := settings.Object["registerWithTaints"].([]any)
		settings.Object["registerWithTaints"] = append(others, map[string]any{"key": taint.Key, "effect": taint.Effect})
	})
}

// HasStartupTaint reports whether the kubelet registers with fleet.StartupTaint.
func HasStartupTaint(text []byte) bool {
	c, err := loadConfig(text)
	return err == nil && registeredTaints(c, NewestTalos())[fleet.StartupTaint.Key] != ""
}

// WithoutStartupTaint undoes WithStartupTaint, with the kubelet's arguments and config file from the wanted config.
func WithoutStartupTaint(running, wanted []byte) ([]byte, error) {
	w, err := loadConfig(wanted)
	if err != nil {
		return nil, err
	}
	wantedArgs, wantedSettings := kubeletFields(w.Clone())
	return editKubelet(running, func(args *meta.Args, settings *meta.Unstructured) {
		*args, *settings = *wantedArgs, *wantedSettings
	})
}

func editKubelet(text []byte, edit func(*meta.Args, *meta.Unstructured)) ([]byte, error) {
	c, err := loadConfig(text)
	if err != nil {
		return nil, err
	}
	c = c.Clone()
	edit(kubeletFields(c))
	return encodeConfig(c)
}

// kubeletFields returns the kubelet's arguments and config file, in either config version.
func kubeletFields(c config.Provider) (*meta.Args, *meta.Unstructured) {
	for _, document := range c.Documents() {
		if d, ok := document.(*k8s.KubeletConfigV1Alpha1); ok {
			return &d.KubeletArgs, &d.KubeletConfig
		}
	}
	kubelet := ensure(&ensure(&c.RawV1Alpha1().MachineConfig).MachineKubelet)
	return &kubelet.KubeletExtraArgs, &kubelet.KubeletExtraConfig
}
