/**
 * The programs and the service manager of this host.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.node.host;

import org.jspecify.annotations.NullMarked;
