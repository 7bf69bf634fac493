/**
 * The worker process, which forwards the requests of an attached device to a node.
 *
 * <p>The worker may be killed at any instruction. Its supervisor keeps the kernel's descriptor and
 * the {@code RequestLog} open, and the next worker continues from that log.
 *
 * <ul>
 *   <li>{@code AttachWorkerMain} is the process, and {@code AttachWorkerEventLoop} is its I/O
 *       thread.
 *   <li>{@code FuseChannel} and {@code NbdChannel} exchange messages with the kernel.
 *   <li>{@code RequestForwarder} decides what is sent and retried, using {@code
 *       UnflushedWriteQueue}, {@code FlushCoordinator} and {@code KernelReplyQueue}.
 *   <li>{@code UsableNodeFinder} finds the next node.
 * </ul>
 *
 * <p>Not API: may change in any release. However, a new worker must accept the {@code RequestLog},
 * {@code WorkerConfig} and {@code SupervisorWorkerChannel} of every earlier supervisor.
 */
@NullMarked
package io.mirrorctl.attach.worker;

import org.jspecify.annotations.NullMarked;
