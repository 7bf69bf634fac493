/** The Node service of CSI, which attaches volumes and mounts them for the pods of this host. */
@NullMarked
package io.mirrorctl.kubernetes.node;

import org.jspecify.annotations.NullMarked;
