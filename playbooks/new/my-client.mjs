// Client for my-system. Replace the requests with calls to your system's own library.
//
// The client reads one operation per line, and answers each with one line. Logs go to stderr.
import { createInterface } from "node:readline";

const port = process.argv[2];

/** Returns an answer: "ok", "fail" (certainly no effect) or "info" (unknown). */
async function execute({ f, key, value, node }) {
  const options = f === "write" ? { method: "PUT", body: JSON.stringify(value) } : {};
  let response, result;
  try {
    const signal = AbortSignal.timeout(1000);
    response = await fetch(`http://${node.address}:${port}/${key}`, { ...options, signal });
    result = await response.json();
  } catch (error) {
    return { type: "info", error: error.name };
  }
  if (response.status !== 200 && response.status !== 404) {
    return { type: "info", error: String(response.status) };
  }
  // If your library chooses the server, name the one that has answered, or null if it does not tell.
  return { type: "ok", value: result.value ?? null, node: node.address };
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await execute(JSON.parse(line))));
}
