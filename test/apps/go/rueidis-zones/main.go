// rueidis with one client for each zone. It follows the protocol of test/apps/zones.ts.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/redis/rueidis"

	. "shop/halves"
)

func connect(zone string) rueidis.Client {
	var addresses []string
	for _, port := range strings.Split(os.Getenv("NODE_PORTS"), ",") {
		addresses = append(addresses, "127.0.0.1:"+port)
	}
	return Must(rueidis.NewClient(rueidis.ClientOption{
		InitAddress:         addresses,
		EnableReplicaAZInfo: true,
		SendToReplicas:      func(command rueidis.Completed) bool { return command.IsReadOnly() },
		ReadNodeSelector:    rueidis.AZAffinityReplicasAndPrimaryNodeSelector(zone),
	}))
}

func readAll(client rueidis.Client) error {
	for i := range Must(strconv.Atoi(os.Getenv("KEY_COUNT"))) {
		value, err := client.Do(context.Background(), client.B().Get().Key(fmt.Sprint("key:", i)).Build()).ToString()
		if err != nil && !rueidis.IsRedisNil(err) {
			return err
		}
		Expect(value, fmt.Sprint("value:", i))
	}
	return nil
}

func main() {
	clients := map[string]rueidis.Client{}
	for _, zone := range strings.Split(os.Getenv("ZONES"), ",") {
		clients[zone] = connect(zone)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if err := readAll(clients[lines.Text()]); err != nil {
			fmt.Println("round failed:", err)
		} else {
			fmt.Println("round ok")
		}
	}
}
