/** The Controller service of CSI, which creates, enlarges and deletes volumes and snapshots. */
@NullMarked
package io.mirrorctl.kubernetes.controller;

import org.jspecify.annotations.NullMarked;
