/**
 * Several nodes that serve the same LUNs at once: what they agree on, and how
 * (docs/protocols/heads.md).
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.ha;
