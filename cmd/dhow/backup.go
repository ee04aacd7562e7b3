package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/internal/outfile"
	"github.com/dhow-project/dhow/internal/table"
	"github.com/dhow-project/dhow/internal/wallclock"
)

func backupCmds(a *app) []*cobra.Command {
	return []*cobra.Command{backupCmd(a), backupsCmd(a), verifyCmd(a), restoreCmd(a), exportCmd(a), importCmd(a)}
}

// modeFlag is what happens to the containers that use a volume meanwhile.
func modeFlag(c *cobra.Command, mode *string, def string) {
	c.Flags().StringVar(mode, "users", def, "containers that use it meanwhile: live (run on), pause or stop; they always go on afterwards")
	mustComplete(c.RegisterFlagCompletionFunc("users", cobra.FixedCompletions([]string{"live", "pause", "stop"}, cobra.ShellCompDirectiveNoFileComp)))
}

func checkMode(mode string) (api.BackupMode, error) {
	if !slices.Contains([]string{"live", "pause", "stop"}, mode) {
		return "", usagef("--users %s: use live, pause or stop", mode)
	}
	return api.BackupMode(mode), nil
}

// repoArg makes a path absolute: the daemon has another working directory.
func repoArg(flag, repo string) (string, error) {
	if repo == "" {
		return "", usagef("%s REPO is missing: a directory, or file:// and one", flag)
	}
	if strings.Contains(repo, "://") {
		return repo, nil
	}
	return filepath.Abs(repo)
}

func backupCmd(a *app) *cobra.Command {
	var to, mode, node string
	c := &cobra.Command{
		Use: "backup VOLUME --to REPO", Short: "Save a volume into a repository", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeVolumes(1),
		Example: "  dhow volume backup shop_db --to /backups\n  dhow volume backup shop_files --to /backups --users live",
		RunE: func(cmd *cobra.Command, args []string) error {
			m, err := checkMode(mode)
			if err != nil {
				return err
			}
			repo, err := repoArg("--to", to)
			if err != nil {
				return err
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			b, err := c.BackupVolume(cmd.Context(), args[0], api.BackupRequest{To: repo, Mode: m, Node: node})
			if err != nil {
				return err
			}
			a.warn(b.Warnings)
			fmt.Fprintf(a.out, "%s\n", b.ID)
			say(a.err, "saved %s%s: %d files, %s (%s stored)\n", b.Volume, onNode(b.Node), b.Files, units.HumanSize(float64(b.Bytes)), units.HumanSize(float64(b.Stored)))
			return nil
		},
	}
	c.Flags().StringVar(&to, "to", "", "repository: a directory on the daemon's machine")
	modeFlag(c, &mode, "pause")
	nodeFlag(a, c, &node, whichNode)
	return c
}

// onNode is " on HOST" for a volume of another node.
func onNode(host string) string {
	if host == "" {
		return ""
	}
	return " on " + host
}

// warnUnmounted warns of a copy that stays on this disk by mistake.
func (a *app) warnUnmounted(path string) {
	if at := outfile.Unmounted(path); at != "" {
		a.warn([]string{at + " is in /etc/fstab, but nothing is mounted there: " + path + " is written to the disk below"})
	}
}

func (a *app) warn(warnings []string) {
	for _, w := range warnings {
		say(a.err, "warning: %v\n", w)
	}
}

func backupsCmd(a *app) *cobra.Command {
	var from string
	var o table.Options
	c := &cobra.Command{
		Use: "backups --from REPO [VOLUME]", Short: "List the backups in a repository", Args: cobra.MaximumNArgs(1), ValidArgsFunction: a.completeVolumes(1),
		Aliases: []string{"ls-backups"}, Example: "  dhow volume backups --from /backups shop_db",
		RunE: func(cmd *cobra.Command, args []string) error {
			repo, err := repoArg("--from", from)
			if err != nil {
				return err
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			list, err := c.Backups(cmd.Context(), repo, strings.Join(args, ""))
			if err != nil {
				return err
			}
			return table.Print(a.out, a.fit(o), list, []table.Column[api.Backup]{
				{Head: "BACKUP", Value: func(b api.Backup) string { return b.ID }},
				{Head: "VOLUME", Value: func(b api.Backup) string { return b.Volume }, Min: 12},
				{Head: "CREATED", Value: func(b api.Backup) string { return units.HumanDuration(wallclock.Since(b.Created)) + " ago" }},
				{Head: "FILES", Value: func(b api.Backup) string { return fmt.Sprint(b.Files) }},
				{Head: "SIZE", Value: func(b api.Backup) string { return units.HumanSize(float64(b.Bytes)) }},
				{Head: "STORED", Value: func(b api.Backup) string { return units.HumanSize(float64(b.Stored)) }},
				{Head: "PROBLEM", Value: func(b api.Backup) string { return b.Error }, Min: 10},
			})
		},
	}
	listFlags(c, &o)
	c.Flags().StringVar(&from, "from", "", "repository")
	return c
}

func verifyCmd(a *app) *cobra.Command {
	var from string
	var o table.Options
	c := &cobra.Command{
		Use: "verify --from REPO VOLUME|BACKUP", Short: "Read backups and compare every checksum", Args: cobra.ExactArgs(1),
		Example: "  dhow volume verify --from /backups shop_db",
		RunE: func(cmd *cobra.Command, args []string) error {
			repo, err := repoArg("--from", from)
			if err != nil {
				return err
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			checks, err := c.VerifyBackup(cmd.Context(), api.VerifyRequest{From: repo, Name: args[0]})
			if err != nil {
				return err
			}
			bad := 0
			for _, ch := range checks {
				if ch.Error != "" {
					bad++
				}
			}
			err = table.Print(a.out, a.fit(o), checks, []table.Column[api.BackupCheck]{
				{Head: "BACKUP", Value: func(c api.BackupCheck) string { return c.Backup.ID }},
				{Head: "RESULT", Value: func(c api.BackupCheck) string {
					if c.Error == "" {
						return "intact"
					}
					return "damaged: " + c.Error
				}, Min: 40},
			})
			if err == nil && bad > 0 {
				err = fmt.Errorf("%d of %d backups are damaged", bad, len(checks))
			}
			return err
		},
	}
	listFlags(c, &o)
	c.Flags().StringVar(&from, "from", "", "repository")
	return c
}

const whereMade = "the volume of this node; one that exists nowhere is made there (default: here)"

func restoreCmd(a *app) *cobra.Command {
	var from, as, mode, node string
	c := &cobra.Command{
		Use: "restore --from REPO VOLUME|BACKUP [--as NEW]", Short: "Bring a volume back: its latest backup, or a certain one", Args: cobra.ExactArgs(1),
		Long:    "Bring a volume back.\nThe content is unpacked and checked beside the present one and then takes its place at once.",
		Example: "  dhow volume restore --from /backups shop_db\n  dhow volume restore --from /backups shop_db --as shop_db_yesterday",
		RunE: func(cmd *cobra.Command, args []string) error {
			m, err := checkMode(mode)
			if err != nil {
				return err
			}
			repo, err := repoArg("--from", from)
			if err != nil {
				return err
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			r, err := c.RestoreBackup(cmd.Context(), api.RestoreRequest{From: repo, Name: args[0], As: as, Mode: m, Node: node})
			if err != nil {
				return err
			}
			a.warn(r.Warnings)
			fmt.Fprintf(a.out, "restored %s%s from %s: %d files, %s\n", r.Volume, onNode(r.Node), r.Backup, r.Files, units.HumanSize(float64(r.Bytes)))
			return nil
		},
	}
	c.Flags().StringVar(&from, "from", "", "repository")
	c.Flags().StringVar(&as, "as", "", "into a new volume of this name")
	modeFlag(c, &mode, "stop")
	nodeFlag(a, c, &node, whereMade)
	return c
}

func exportCmd(a *app) *cobra.Command {
	var output, mode, node string
	c := &cobra.Command{
		Use: "export VOLUME", Short: "Write a volume as tar.zst", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeVolumes(1),
		Example: "  dhow volume export shop_db -o shop_db.tar.zst\n  dhow volume export shop_db | ssh other dhow volume import shop_db",
		RunE: func(cmd *cobra.Command, args []string) error {
			m, err := checkMode(mode)
			if err != nil {
				return err
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			export := func(out io.Writer) error {
				w := bufio.NewWriterSize(out, 1<<20)
				warnings, err := c.At(node).SendVolume(cmd.Context(), args[0], m, w)
				a.warn(warnings)
				if err == nil { // else the rest is of no use, and Flush would repeat the error
					err = w.Flush()
				}
				return err
			}
			if output != "" { // for its owner only, as the volume is
				a.warnUnmounted(output)
				return outfile.Write(cmd.Context(), output, 0o600, func(f *os.File) error { return export(f) })
			}
			if _, tty := terminal(a.out); tty {
				return usagef("standard output is a terminal: name a file with --output, or use a pipe")
			}
			return export(a.out)
		},
	}
	c.Flags().StringVarP(&output, "output", "o", "", "file (default: standard output)")
	modeFlag(c, &mode, "pause")
	nodeFlag(a, c, &node, whichNode)
	return c
}

func importCmd(a *app) *cobra.Command {
	var input, mode, node string
	c := &cobra.Command{
		Use: "import VOLUME", Short: "Replace a volume's content by a tar, tar.gz or tar.zst", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeVolumes(1),
		Example: "  dhow volume import shop_db -i shop_db.tar.zst",
		RunE: func(cmd *cobra.Command, args []string) error {
			m, err := checkMode(mode)
			if err != nil {
				return err
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			in, err := a.input(input)
			if err != nil {
				return err
			}
			defer in.Close()
			r, err := c.At(node).ImportVolume(cmd.Context(), args[0], m, in)
			if err != nil {
				return err
			}
			a.warn(r.Warnings)
			fmt.Fprintf(a.out, "imported %s%s: %d files, %s\n", r.Volume, onNode(r.Node), r.Files, units.HumanSize(float64(r.Bytes)))
			return nil
		},
	}
	c.Flags().StringVarP(&input, "input", "i", "", "file (default: standard input)")
	modeFlag(c, &mode, "stop")
	nodeFlag(a, c, &node, whereMade)
	return c
}
