/**
 * A cluster of processes under load and faults, and the account of every block that it was given.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.soak;
