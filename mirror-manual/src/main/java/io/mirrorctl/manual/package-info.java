/**
 * Build tools that generate the manual pages and {@code docs/reference} from the commands, and the
 * third-party notices and the SBOM from a package. These tools are not shipped.
 */
@NullMarked
package io.mirrorctl.manual;

import org.jspecify.annotations.NullMarked;
