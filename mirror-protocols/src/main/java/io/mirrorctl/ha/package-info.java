/**
 * The coordination of several nodes that serve the same LUNs concurrently: the state that they
 * share, and how they agree on it (docs/protocols/heads.md).
 */
package io.mirrorctl.ha;
