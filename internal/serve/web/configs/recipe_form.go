package configs

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// recipeField is the form field for a recipe parameter.
type recipeField struct {
	page.Field
	Type     recipe.Type
	Secret   bool // the input is never rendered back
	Choices  []recipe.EnumValue
	Versions string // Talos versions that support it; "" for all
	Problem  string // validation error and suggested fix
}

// The name of the recipe form and the name prefix of its parameter fields.
const (
	recipeForm        = "recipe"
	recipeFieldPrefix = "p_"
)

// recipeFields returns a field for each parameter, filled with the recipe's example or the values that the query sets.
// Secrets are never filled in.
func recipeFields(r recipe.Recipe, query url.Values) []recipeField {
	fields := make([]recipeField, 0, len(r.Parameters))
	for _, p := range r.Parameters {
		f := recipeField{
			Field: page.Field{Form: recipeForm, Name: recipeFieldPrefix + p.Name, Label: parameterLabel(p.Name), Value: formatFieldValue(p.Default), Required: p.Required && !p.Secret},
			Type:  p.Type, Secret: p.Secret, Choices: p.Values,
		}
		if p.VersionRange != (recipe.VersionRange{}) {
			f.Versions = p.VersionRange.String()
		}
		if v, ok := r.Example[p.Name]; ok && query.Has("example") && !p.Secret {
			f.Value = formatFieldValue(v)
		}
		for _, set := range query["set"] {
			if value, ok := strings.CutPrefix(set, p.Name+"="); ok && !p.Secret {
				f.Value = value
			}
		}
		f.Hint = parameterHint(p)
		fields = append(fields, f)
	}
	return fields
}

// abbreviations maps words in parameter names to their display spelling.
var abbreviations = map[string]string{
	"mtu": "MTU", "ca": "CA", "kms": "KMS", "tpm": "TPM", "wwid": "WWID", "wwids": "WWIDs", "url": "URL", "ipv6": "IPv6", "mac": "MAC address", "vlan": "VLAN", "dhcp": "DHCP",
	"cpus": "CPUs", "md": "md", "uuid": "UUID", "nvidia": "NVIDIA", "kubernetes": "Kubernetes", "uvm": "UVM", "drm": "DRM",
}

func parameterLabel(name string) string {
	words := strings.FieldsFunc(name, func(r rune) bool { return r == '_' || r == '-' })
	for i, w := range words {
		if known := abbreviations[w]; known != "" {
			words[i] = known
		}
	}
	return fleet.Capitalize(strings.Join(words, " "))
}

func parameterHint(p recipe.Parameter) string {
	hint := oneLine(p.Help)
	switch p.Type {
	case recipe.TypeList:
		hint += " One per line."
	case recipe.TypeMap:
		hint += " One key=value per line."
	}
	if value := formatFieldValue(p.Default); value != "" && p.Type != recipe.TypeBool && p.Type != recipe.TypeEnum && !strings.Contains(value, "\n") {
		hint += " Default: " + value + "."
	}
	return hint
}

// parseRecipeParams reads the parameters from a form. It omits values at their default, because the Talos version may not
// support the parameter.
func parseRecipeParams(r recipe.Recipe, form url.Values) recipe.Params {
	params := recipe.Params{}
	for _, p := range r.Parameters {
		value, defaultValue := strings.ReplaceAll(form.Get(recipeFieldPrefix+p.Name), "\r\n", "\n"), formatFieldValue(p.Default)
		if p.Type == recipe.TypeBool {
			value, defaultValue = strconv.FormatBool(value == "true"), strconv.FormatBool(defaultValue == "true")
		}
		if strings.TrimSpace(value) != "" && value != defaultValue {
			params[p.Name] = value
		}
	}
	return params
}

// removeSecrets deletes secret parameters from a form that will be shown again.
func removeSecrets(r recipe.Recipe, form url.Values) {
	for _, p := range r.Parameters {
		if p.Secret {
			form.Del(recipeFieldPrefix + p.Name)
		}
	}
}

func setFieldProblems(fields []recipeField, problems []recipe.Problem) {
	for _, p := range problems {
		for i := range fields {
			if fields[i].Name == recipeFieldPrefix+p.Parameter {
				fields[i].Problem = strings.TrimSuffix(fleet.Capitalize(p.Text), ".")
				if p.Hint != "" {
					fields[i].Problem += ": " + p.Hint
				}
			}
		}
	}
}

// isChecked reports whether a checkbox is checked. A rejected form's input overrides current.
func isChecked(ctx context.Context, form, name string, current bool) bool {
	return page.FieldValue(ctx, form, name, strconv.FormatBool(current)) == "true"
}

func oneBasedIndex(i int) string { return fmt.Sprint(i + 1) }

// formatFieldValue formats v for a form field, with one line per list or map entry.
func formatFieldValue(v any) string { return recipe.FormatValue(v, "\n") }
