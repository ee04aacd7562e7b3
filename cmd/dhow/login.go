package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/dhow-project/dhow/internal/logins"
	"github.com/dhow-project/dhow/stack"
)

// loginFlags are docker login's.
type loginFlags struct {
	user, password string
	stdin          bool
}

func loginCmd(a *app) *cobra.Command {
	var f loginFlags
	c := &cobra.Command{
		Use: "login [HOST]", Short: "Log in to a registry (default: docker.io)",
		Long: `Log in to a registry (default: docker.io). The daemon tries the login; then it is kept where
docker keeps it, so that both programs have it: in ~/.docker/config.json, or with the
credential helper that the file names.`,
		Example: "  dhow login -u ann registry.example\n  dhow login -u ann --password-stdin registry.example < token.txt", Args: cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.login(cmd.Context(), registryArg(args), f)
		},
	}
	c.Flags().StringVarP(&f.user, "username", "u", "", "user (default: asked for)")
	c.Flags().StringVarP(&f.password, "password", "p", "", "password; others on this machine can read it while the command runs, so prefer --password-stdin")
	c.Flags().BoolVar(&f.stdin, "password-stdin", false, "read the password from standard input")
	c.MarkFlagsMutuallyExclusive("password", "password-stdin")
	return c
}

// registryArg is the host that people mean by an address.
func registryArg(args []string) string {
	if len(args) == 0 || args[0] == "" {
		return stack.DefaultRegistry
	}
	return stack.RegistryHost(args[0])
}

func (a *app) login(ctx context.Context, host string, f loginFlags) error {
	auth, err := a.credentials(ctx, host, f)
	if err != nil {
		return err
	}
	c, err := a.startedDaemon(ctx)
	if err != nil {
		return err
	}
	token, err := c.Login(ctx, host, auth)
	if err != nil {
		return err
	}
	if token != "" {
		auth.Password, auth.IdentityToken = "", token
	}
	if err := logins.Set(logins.Path(), host, auth); err != nil {
		return err
	}
	say(a.err, "logged in to %s\n", host)
	return nil
}

// credentials takes what is missing from standard input.
func (a *app) credentials(ctx context.Context, host string, f loginFlags) (auth stack.RegistryAuth, err error) {
	file, tty := terminal(a.in)
	if f.stdin {
		if f.user == "" {
			return auth, usagef("--password-stdin needs a user: -u USER")
		}
		data, err := io.ReadAll(io.LimitReader(a.in, 1<<20))
		if err != nil {
			return auth, fmt.Errorf("read password: %w", err)
		}
		f.password = strings.TrimRight(string(data), "\r\n")
	}
	if !tty && (f.user == "" || f.password == "") {
		if f.stdin {
			return auth, errors.New("standard input has no password")
		}
		return auth, hinted{errors.New("standard input is no terminal to ask for user and password on"), "dhow login -u USER --password-stdin " + host + " <FILE"}
	}
	if f.user == "" {
		say(a.err, "user of %s: ", host)
		line, err := a.answer(ctx, func() (string, error) { return bufio.NewReader(a.in).ReadString('\n') })
		if ctx.Err() != nil {
			return auth, err
		}
		if f.user = strings.TrimSpace(line); f.user == "" {
			return auth, errors.Join(errors.New("no user was given"), err)
		}
	}
	if f.password == "" {
		say(a.err, "password: ")
		fd := int(file.Fd())
		echoing, err := term.GetState(fd)
		if err != nil {
			return auth, fmt.Errorf("read password: %w", err)
		}
		f.password, err = a.answer(ctx, func() (string, error) {
			secret, err := term.ReadPassword(fd)
			return string(secret), err
		})
		if ctx.Err() != nil {
			return auth, errors.Join(err, term.Restore(fd, echoing))
		}
		say(a.err, "\n")
		if err != nil {
			return auth, fmt.Errorf("read password: %w", err)
		}
		if f.password == "" {
			return auth, errors.New("no password was given")
		}
	}
	return stack.RegistryAuth{Username: f.user, Password: f.password}, nil
}

func logoutCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "logout [HOST]", Short: "Forget the login for a registry (default: docker.io)",
		Example: "  dhow logout registry.example", Args: cobra.MaximumNArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(_ *cobra.Command, args []string) error {
			host := registryArg(args)
			ok, err := logins.Remove(logins.Path(), host)
			if err != nil {
				return err
			}
			if !ok {
				say(a.err, "there is no login for %s\n", host)
				return nil
			}
			say(a.err, "logged out of %s\n", host)
			return nil
		},
	}
}
