/** Mirrors for Java programs. {@link LocalMirror} is the entry point. */
package io.mirrorctl.core;
