/**
 * What the services of the CSI driver share: identifiers, capabilities, and the handling of calls.
 */
@NullMarked
package io.mirrorctl.kubernetes.csi;

import org.jspecify.annotations.NullMarked;
