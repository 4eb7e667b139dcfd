// The habits of paho.mqtt.golang (MQTT 3.1.1) and paho.golang (MQTT 5.0). Without a name it lists them.
package main

import (
	"fmt"
	"os"
	"slices"
)

func main() {
	for _, each := range slices.Concat(habitsOfV3, habitsOfV5) {
		if len(os.Args) == 1 {
			fmt.Printf("%s\t%s\t%s\t%s\n", each.name, each.version, each.levels, each.expects)
		} else if each.name == os.Args[1] && each.version == os.Getenv("HABIT_VERSION") {
			each.run()
			return
		}
	}
	expect(len(os.Args) == 1, "there is no such habit")
}
