/**
 * Small versioned text records that the nodes of a cluster share. See docs/reference/formats.md,
 * Records.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.dlm.record;
