/**
 * The worker process, which forwards the requests of attached devices to nodes.
 *
 * <p>The worker may be killed at any instruction. Its supervisor keeps the {@code
 * DeviceDescriptors} open, and the next worker continues from each device's {@code RequestLog}.
 *
 * <ul>
 *   <li>{@code AttachWorkerMain} is the process. It runs a {@code DeviceSession} for each device,
 *       and {@code AttachWorkerEventLoop} is the I/O thread of that device.
 *   <li>{@code FuseChannel} and {@code NbdChannel} exchange messages with the kernel. {@code
 *       FusePipes} keeps a FUSE message safe from a kill while it is copied.
 *   <li>{@code RequestForwarder} decides what is sent and retried, using {@code
 *       UnflushedWriteQueue}, {@code FlushCoordinator} and {@code KernelReplyQueue}.
 *   <li>{@code IoDeadline} revokes a shared attachment whose writes have become too old to send.
 *   <li>{@code UsableNodeFinder} finds the next node.
 * </ul>
 *
 * <p>A new worker must accept the {@code RequestLog}, {@code WorkerConfig} and {@code
 * SupervisorWorkerChannel} of every supervisor since release 0.6.
 */
@NullMarked
package io.mirrorctl.attach.worker;

import org.jspecify.annotations.NullMarked;
