/**
 * What commands say: reports and their renderings, errors and exit codes, sizes, progress. Knows
 * nothing of arrays.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.output;
