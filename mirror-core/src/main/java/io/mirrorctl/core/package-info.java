/**
 * Mirrors for Java programs. {@link LocalMirror} is the entry point.
 *
 * <p>API: {@link LocalMirror} and {@link Mirror}. The rest may change in any release.
 */
package io.mirrorctl.core;
