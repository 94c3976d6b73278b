// Command sync does what Flux does for a Kustomization with `prune` and `wait`, using Flux's own libraries.
// It applies the objects of one file, deletes those that only an earlier run applied, and waits until the rest is healthy.
// It prints the action for each object, and exits with 1 if a step fails or an object is stalled.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/utils"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const fluxGroup = "kustomize.toolkit.fluxcd.io"

// Flux polls every few seconds. A short interval also catches a status that is wrong only briefly.
const pollInterval = 200 * time.Millisecond

type manifest = *unstructured.Unstructured

type options struct {
	kubeconfig, file string
	force            bool
	timeout          time.Duration
}

func main() {
	var opts options
	flag.StringVar(&opts.kubeconfig, "kubeconfig", "", "the kubeconfig of the test's control plane")
	flag.StringVar(&opts.file, "file", "", "the manifests; the last applied ones are kept in <file>.applied")
	flag.BoolVar(&opts.force, "force", false, "delete and create an object whose update is refused")
	flag.DurationVar(&opts.timeout, "timeout", time.Minute, "the limit of the wait")
	flag.Parse()
	if opts.kubeconfig == "" || opts.file == "" {
		fmt.Fprintln(os.Stderr, "-kubeconfig and -file are required")
		os.Exit(2)
	}
	if err := synchronize(context.Background(), opts); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func synchronize(ctx context.Context, opts options) error {
	flux, err := connect(opts.kubeconfig)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	wanted, err := readManifests(opts.file)
	if err != nil {
		return err
	}
	inventory := opts.file + ".applied"
	earlier, err := readManifests(inventory)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	applyOptions := ssa.DefaultApplyOptions()
	applyOptions.Force = opts.force
	applied, err := flux.ApplyAllStaged(ctx, wanted, applyOptions)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	fmt.Println(applied)

	deleteOptions := ssa.DefaultDeleteOptions()
	deleteOptions.Exclusions = map[string]string{fluxGroup + "/prune": "disabled"}
	pruned, err := flux.DeleteAll(ctx, without(earlier, wanted), deleteOptions)
	if err != nil {
		return fmt.Errorf("prune: %w", err)
	}
	fmt.Println(pruned)
	if err := os.Rename(opts.file, inventory); err != nil {
		return err
	}

	return flux.Wait(wanted, ssa.WaitOptions{Interval: pollInterval, Timeout: opts.timeout, FailFast: true})
}

func connect(kubeconfig string) (*ssa.ResourceManager, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, err
	}
	// A negative rate turns off the client's throttling, which would delay the polls.
	config.QPS = -1
	api, err := client.New(config, client.Options{})
	if err != nil {
		return nil, err
	}
	owner := ssa.Owner{Field: "kustomize-controller", Group: fluxGroup}
	return ssa.NewResourceManager(api, polling.NewStatusPoller(api, api.RESTMapper(), polling.Options{}), owner), nil
}

func readManifests(path string) ([]manifest, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return utils.ReadObjects(bytes.NewReader(text))
}

// Returns the objects of `all` whose kind, namespace and name do not occur in `kept`.
func without(all, kept []manifest) []manifest {
	isKept := map[string]bool{}
	for _, object := range kept {
		isKept[utils.FmtUnstructured(object)] = true
	}
	return slices.DeleteFunc(all, func(object manifest) bool { return isKept[utils.FmtUnstructured(object)] })
}
