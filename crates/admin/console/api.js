// Asks the node. The operator's token, if one is wanted, stays in this tab's session storage.

/** @typedef {import("./types.js").Cluster} Cluster */
/** @typedef {import("./types.js").Tenant} Tenant */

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
    const response = await fetch(`api/${path}`, { ...options, headers }).catch((error) => {
      if (options.signal?.aborted) throw error;
      throw new ApiError("The node is unreachable.", "Unreachable", 0);
    });
    if (response.ok) return response.json();
    const { code, message } = await response.json().catch(() => ({
      code: "Unreadable",
      message: `The node responded with status ${response.status}.`,
    }));
    if (response.status !== 401) throw new ApiError(message, code, response.status);
    // Several requests may learn at once that a token is wanted: one question is enough.
    if (token === sessionStorage.getItem(TOKEN)) {
      asking ??= askForToken(code === "WrongToken" ? "Invalid token." : "")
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
export const readCluster = (signal) => call("cluster", { signal });

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<Tenant[]>}
 */
export const readTenants = async (signal) => (await call("tenants", { signal })).tenants;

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
  return call(`sqs/${encodeURIComponent(tenant)}/${action}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(input),
    signal,
  });
}
