package io.mirrorctl.attach;

import io.mirrorctl.attach.worker.UsableNodeFinder;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/** Opens the first connection of a new attachment, which reserves the array for this host. */
public final class FirstNodeConnector {
  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);

  private FirstNodeConnector() {}

  /**
   * Returns a new client ID. The first half of the ID stays the same until this host reboots. All
   * attachments on this host share that half of the ID, because a new attachment takes over from
   * the previous one.
   */
  public static UUID newClientId(Env env) throws IOException {
    UUID bootId = UUID.fromString(readKernelSetting("random/boot_id"));
    return new UUID(bootId.getMostSignificantBits(), env.randomUuid().getLeastSignificantBits());
  }

  /** Returns the identity under which the nodes know a new attachment. */
  static ExclusiveClientAttachLock.Client identify(BlockDeviceAttachment.Request request, Env env)
      throws IOException {
    UUID id = request.client().isPresent() ? request.client().get() : newClientId(env);
    return new ExclusiveClientAttachLock.Client(id, readKernelSetting("hostname"));
  }

  private static String readKernelSetting(String setting) throws IOException {
    return Files.readString(Path.of("/proc/sys/kernel", setting)).strip();
  }

  /**
   * Connects to one of the request's nodes.
   *
   * @param notes receives each new reason to wait
   * @param cancelled returns whether to stop waiting
   */
  static UsableNodeFinder.Found<NbdDevice> connect(
      BlockDeviceAttachment.Request request,
      ExclusiveClientAttachLock.Client self,
      Consumer<String> notes,
      BooleanSupplier cancelled,
      Env env)
      throws IOException {
    String lastReported = "";
    try {
      while (true) {
        try {
          return UsableNodeFinder.attach(request.nodes(), request.tls(), self, env);
        } catch (IOException e) {
          if (!request.waitForNode() || cancelled.getAsBoolean()) {
            throw withAdvice(e);
          }
          String reason = CommandFailure.of(e).text();
          if (!reason.equals(lastReported)) {
            notes.accept(BlockDeviceAttachment.WAITING_MESSAGE + ": " + reason);
            lastReported = reason;
          }
          env.sleep(RETRY_DELAY);
          if (cancelled.getAsBoolean()) {
            throw e;
          }
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while connecting to a node");
    }
  }

  private static IOException withAdvice(IOException e) {
    return DeviceException.kindOf(e) == IoFailure.GONE
        ? new CommandException(
            ExitCode.FAILED,
            e.getMessage() + "; if the node or the array is still starting, add --wait",
            e)
        : e;
  }
}
