/**
 * The process of the CSI driver: its entry point, its socket, and its connection to the API server.
 */
@NullMarked
package io.mirrorctl.kubernetes;

import org.jspecify.annotations.NullMarked;
