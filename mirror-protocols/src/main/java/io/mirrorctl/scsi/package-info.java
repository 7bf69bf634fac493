/**
 * A SCSI device server (SAM-5, SPC-4, SBC-3) over block devices, independent of the transport. It
 * builds on {@code scsi.protocol} and {@code scsi.state}.
 *
 * <ul>
 *   <li>A transport enters through {@link ScsiTarget}, which holds each {@link LogicalUnit} and
 *       opens a {@link Nexus} for each session.
 *   <li>A command becomes a {@code ScsiTask}. {@code ScsiCommandAdmissionChecks} decides whether it
 *       may run, and {@code ScsiTaskDispatcher} runs it or forwards it to the master node.
 *   <li>{@code OpcodeTable} is the command table. It lists the classes that implement the commands.
 * </ul>
 */
@NullMarked
package io.mirrorctl.scsi;

import org.jspecify.annotations.NullMarked;
