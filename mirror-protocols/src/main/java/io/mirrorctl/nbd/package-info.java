/**
 * NBD server and client: block devices of this process offered to others, and theirs used here.
 *
 * <p>API: {@link NbdTls} and {@link NbdClientTls}. The rest may change in any release.
 */
package io.mirrorctl.nbd;
