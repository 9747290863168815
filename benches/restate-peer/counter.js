// The counter as a virtual object of Restate. The arguments are a port and the size of a state.
//
// The count and the padding are separate entries of the state, so a request only writes the count.

import { randomBytes } from "node:crypto";
import { createServer } from "node:http2";

import * as restate from "@restatedev/restate-sdk";

const [port, stateSize] = process.argv.slice(2).map(Number);
const padding = randomBytes(stateSize).toString("base64").slice(0, stateSize);

const counter = restate.object({
  name: "counter",
  handlers: {
    add: async (context) => {
      const count = ((await context.get("count")) ?? 0) + 1;
      if (count === 1) context.set("padding", padding);
      context.set("count", count);
      return count;
    },
  },
});

// `restate.serve` would listen on all interfaces.
createServer(restate.createEndpointHandler({ services: [counter] })).listen(port, "127.0.0.1");
