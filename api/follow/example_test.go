package follow_test

import (
	"context"
	"fmt"
	"log"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
)

// This program is a small `dhow -p shop logs --follow --tail 20`.
func ExampleCluster_Logs() {
	c, err := client.Dial(client.DefaultHost)
	if err != nil {
		log.Fatal(err)
	}
	cluster := follow.New(c, func(m api.Missing) { log.Printf("without node %s: %s", m.Hostname, m.Reason) })
	err = cluster.Logs(context.Background(), follow.LogOptions{Stack: "shop", Tail: new(20), Follow: true}, func(l follow.Line) error {
		_, err := fmt.Printf("%s@%s: %s", l.Container.Name(), l.Container.Node.Hostname, l.Text)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}
