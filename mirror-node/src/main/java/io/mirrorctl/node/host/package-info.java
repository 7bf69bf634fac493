/** The programs and the service manager of this host. */
@NullMarked
package io.mirrorctl.node.host;

import org.jspecify.annotations.NullMarked;
