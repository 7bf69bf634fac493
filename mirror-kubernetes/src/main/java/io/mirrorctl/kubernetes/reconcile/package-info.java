/**
 * The reconcilers, which turn changes of Kubernetes objects into calls of the CSI Controller
 * service. Other drivers use the standard sidecar containers for this.
 *
 * <p>Only the holder of a Lease runs them, but safety does not depend on that: a former leader may
 * still be finishing its work. Informers therefore only trigger a reconciler, which then reads the
 * current objects from the API server, and makes its changes conditional on their versions. Every
 * step can be repeated after an interruption.
 */
@NullMarked
package io.mirrorctl.kubernetes.reconcile;

import org.jspecify.annotations.NullMarked;
