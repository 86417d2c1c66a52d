// CSV import of reservations, and CSV export of reservations and clients.

import { read, SLOW_TIMEOUT_MS } from "./api.js";
import { openForm, showNotice } from "./change.js";
import { byId, element } from "./dom.js";
import { hasIpv6 } from "./subnets.js";

const MAX_FILE_BYTES = 4 << 20; // the daemon closes the connection on a larger body, which hides its answer

// A plain link could not send the token.
async function download(path, name) {
  try {
    const response = await read(hasIpv6() ? `${path}?family=all` : path, { timeoutMs: SLOW_TIMEOUT_MS });
    const href = URL.createObjectURL(await response.blob());
    element("a", { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), SLOW_TIMEOUT_MS);
    const omitted = response.headers.get("ddhcp-omitted");
    if (omitted) showNotice(`${name} omits ${omitted}.`, true);
  } catch (error) {
    showNotice(`Cannot export ${name}: ${error.message}`, true);
  }
}

function importRequest({ file }, isPreview) {
  if (file.size > MAX_FILE_BYTES) throw new Error(`${file.name} is larger than ${MAX_FILE_BYTES >> 20} MiB.`);
  return { method: "POST", path: `hosts.csv?${new URLSearchParams({ source: file.name, dry_run: isPreview })}`, body: file };
}

byId("export-clients").addEventListener("click", () => download("clients.csv", "clients.csv"));
byId("export-reservations").addEventListener("click", () => download("hosts.csv", "reservations.csv"));
byId("import-reservations").addEventListener("click", () => openForm({
  title: "Import reservations",
  help: "Adds or updates reservations on all nodes from the columns mac, address and name. Others stay as they are.",
  fields: [{ label: "CSV file", name: "file", type: "file", accept: ".csv,.tsv,.txt,text/csv", required: true }],
  action: "Import",
  hasPreview: true,
  done: "Reservations imported.",
  request: importRequest,
}));
