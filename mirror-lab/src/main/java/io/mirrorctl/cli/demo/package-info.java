/**
 * The demonstration: two nodes on one mirror, a death in mid-write, and proof that nothing is lost.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.demo;
