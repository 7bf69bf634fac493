/**
 * Small versioned text records that the nodes of a cluster share. See docs/reference/formats.md,
 * Records.
 */
package io.mirrorctl.dlm.record;
