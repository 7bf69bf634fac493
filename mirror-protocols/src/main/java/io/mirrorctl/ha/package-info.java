/**
 * The coordination of several nodes that serve the same LUNs concurrently: the state that they
 * share, and how they agree on it (docs/protocols/heads.md).
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.ha;
