// Asks the node. The operator's token, if one is wanted, stays in this tab's session storage.

/** @typedef {import("./types.js").Cluster} Cluster */

const TOKEN = "hikyaku.token";

/** A refused or failed request. */
export class ApiError extends Error {
  /**
   * @param {string} message
   * @param {string} code
   * @param {number} status 0: the node did not answer
   */
  constructor(message, code, status) {
    super(message);
    this.code = code;
    this.status = status;
  }
}

/** @type {(reason: string) => Promise<string>} */
let askForToken = () => Promise.reject(new Error("the token prompt is not ready"));

/** @type {Promise<void> | null} */
let asking = null;

/**
 * Sets who is asked for the token when one is wanted.
 *
 * @param {(reason: string) => Promise<string>} ask
 */
export function onTokenWanted(ask) {
  askForToken = ask;
}

/**
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<any>}
 */
async function call(path, options) {
  for (;;) {
    const token = sessionStorage.getItem(TOKEN);
    const headers = new Headers(options.headers);
    if (token) headers.set("authorization", `Bearer ${token}`);
    const response = await fetch(path, { ...options, headers }).catch((error) => {
      if (options.signal?.aborted) throw error;
      throw new ApiError("The node is unreachable.", "Unreachable", 0);
    });
    if (response.ok) return response.json();
    const { code, message } = await response.json().catch(() => ({
      code: "Unreadable",
      message: `The node responded with status ${response.status}.`,
    }));
    // Only the metrics token may not read its own identity, and it can do nothing here.
    const isUseless = token && response.status === 403 && path.startsWith("../v1/identity");
    if (response.status !== 401 && !isUseless) throw new ApiError(message, code, response.status);
    // Several requests may learn at once that a token is wanted: one question is enough.
    if (token === sessionStorage.getItem(TOKEN)) {
      asking ??= askForToken(token ? "Invalid token." : "")
        .then((given) => sessionStorage.setItem(TOKEN, given))
        .finally(() => (asking = null));
      await asking;
    }
  }
}

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<Cluster>}
 */
export const readCluster = (signal) => call("api/cluster", { signal });

/**
 * The stored bytes by tenant id.
 *
 * @param {AbortSignal} [signal]
 */
export async function readStoredBytes(signal) {
  /** @type {{ tenants: { tenant: string, stored_bytes: number }[] }} */
  const { tenants } = await call("api/tenants", { signal });
  return new Map(tenants.map((it) => [it.tenant, it.stored_bytes]));
}

/**
 * Reads a resource of the admin API.
 *
 * @param {string} path after `/v1/`
 * @param {Record<string, string | number | null>} query null values are omitted
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export function read(path, query, signal) {
  const given = Object.entries(query).filter(([, value]) => value !== null);
  const text = String(new URLSearchParams(given.map(([name, value]) => [name, String(value)])));
  return call(`../v1/${path}${text && "?"}${text}`, { signal });
}

/**
 * Runs an action as the root of a tenant.
 *
 * @param {string} tenant
 * @param {string} action
 * @param {object} input
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export function run(tenant, action, input, signal) {
  return call(`api/sqs/${encodeURIComponent(tenant)}/${action}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(input),
    signal,
  });
}

/**
 * Turns the error for a missing topic, bus or schedule into `null`.
 *
 * @param {unknown} error
 */
export function orNull(error) {
  if (error instanceof ApiError && error.code.startsWith("ResourceNotFound")) return null;
  throw error;
}
