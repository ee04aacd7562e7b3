package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// helpWidth is where help texts wrap when the terminal is wider.
const helpWidth = 100

// helpTexts wraps help to the terminal, and adds the command's scope and a pointer to the global flags.
func (a *app) helpTexts(root *cobra.Command) {
	cobra.AddTemplateFunc("wrapped", func(f *pflag.FlagSet) string {
		return f.FlagUsagesWrapped(min(width(a.out), helpWidth))
	})
	cobra.AddTemplateFunc("scope", func(c *cobra.Command) string { return scopeOf(c).sentence })
	text := strings.ReplaceAll(root.UsageTemplate(), ".LocalFlags.FlagUsages", "wrapped .LocalFlags")
	root.SetUsageTemplate("{{with scope .}}{{.}}\n\n{{end}}" + text + `{{if .HasParent}}
Global flags (-f, -p, --host, --env-file, --profile, ...): dhow --help
{{end}}`)
}

// completionExamples installs the completion script, by shell.
var completionExamples = map[string]string{
	"bash":       "  dhow completion bash | sudo tee /etc/bash_completion.d/dhow",
	"zsh":        `  dhow completion zsh > "${fpath[1]}/_dhow"`,
	"fish":       "  dhow completion fish > ~/.config/fish/completions/dhow.fish",
	"powershell": "  dhow completion powershell | Out-String | Invoke-Expression",
}

// addBuiltins adds cobra's help and completion commands, with examples.
func (a *app) addBuiltins(root *cobra.Command) {
	root.SetOut(a.out) // the completion commands capture their output when they are created
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		switch c.Name() {
		case "help":
			c.Short, c.Long, c.Example = "Explain a command", "", "  dhow help up\n  dhow help volume backup"
		case "completion":
			c.Short = "Print the completion script for a shell"
			c.Long = c.Short + ". It completes commands, flags and their values, and the\nnames of services, stacks, profiles, volumes, networks and nodes."
			c.Example = completionExamples["bash"] + "\n" + completionExamples["zsh"] + "\n" + completionExamples["fish"]
			for _, shell := range c.Commands() {
				shell.Short, shell.Example = "Print the completion script for "+shell.Name(), completionExamples[shell.Name()]
			}
		}
	}
}

// onlyCommands refuses words that are no command, and says which one may be meant.
func onlyCommands(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var names []string
	for _, sub := range c.Commands() {
		names = append(names, sub.Name())
	}
	hint := c.CommandPath() + " --help"
	if slices.Contains([]string{"compose", "docker", "docker-compose", "stack"}, args[0]) && len(args) > 1 {
		hint = c.CommandPath() + " " + strings.Replace(strings.TrimPrefix(strings.Join(args[1:], " "), "compose "), "deploy", "up", 1)
	} else if near := nearest(args[0], names); near != "" {
		hint = c.CommandPath() + " " + near
	}
	return hinted{usagef("%s has no command %s", c.CommandPath(), args[0]), hint}
}

// checkArgs makes a wrong number of arguments a wrong use, with the usage in the error.
func checkArgs(c *cobra.Command) {
	if check := c.Args; check != nil && !c.HasSubCommands() {
		c.Args = func(c *cobra.Command, args []string) error {
			err := check(c, args)
			if said := (usageError{}); err == nil || errors.As(err, &said) { // what the command itself says is better
				return err
			}
			what := "too few arguments"
			if check(c, append(args, "")) != nil {
				what = "too many arguments"
			}
			return hinted{usagef("%s; usage: %s", what, c.UseLine()), c.CommandPath() + " --help"}
		}
	}
	for _, sub := range c.Commands() {
		checkArgs(sub)
	}
}
