/**
 * Build tools that generate the manual pages and {@code docs/reference} from the commands. These
 * tools are not shipped.
 *
 * <p>Not API: may change in any release.
 */
@NullMarked
package io.mirrorctl.manual;

import org.jspecify.annotations.NullMarked;
