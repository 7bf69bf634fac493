package io.mirrorctl.attach;

import io.mirrorctl.attach.worker.UsableNodeFinder;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.SharingClient;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.stream.Stream;

/** Opens the first connection of a new attachment, which reserves the array for this host. */
public final class FirstNodeConnector {
  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);

  /**
   * The first connection.
   *
   * @param sharing the settings with which the node has admitted a shared attachment
   */
  record Connection(NbdDevice device, Optional<SharedAccess> sharing) {}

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
  static UsableNodeFinder.Found<Connection> connect(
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
          return UsableNodeFinder.attach(
              request.nodes(),
              request.tls(),
              (node, client) -> open(request, self, node, client, env),
              env);
        } catch (IOException e) {
          if (!request.waitForNode()
              || cancelled.getAsBoolean()
              || (request.sharing().isPresent() && isFinalRefusalToShare(e))) {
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

  private static Connection open(
      BlockDeviceAttachment.Request request,
      ExclusiveClientAttachLock.Client self,
      NbdUri node,
      NbdClientConfig client,
      Env env)
      throws IOException {
    Optional<SharedAccess> sharing = Optional.empty();
    if (request.sharing().isPresent()) {
      SharedAttachLock.Terms terms = SharingClient.terms(node, client, env);
      sharing = Optional.of(request.sharing().get().accept(terms));
    }
    return new Connection(NbdDevice.attach(node, client, self, sharing, false, env), sharing);
  }

  /** Reads periodically, so that the node does not expire the client while its worker starts. */
  static Future<?> keepAlive(NbdDevice connection, SharedAccess access, Env env) {
    return env.repeat(
        "keeping a shared attachment alive",
        access.pingInterval(),
        () -> {
          try {
            connection.read(0, ByteBuffer.allocate(connection.blockSizes().minimum()));
          } catch (IOException e) {
            // The worker opens a connection of its own, and reports any problem.
          }
        });
  }

  /** Returns whether waiting cannot help, because of the array, the options or the client ID. */
  private static boolean isFinalRefusalToShare(IOException e) {
    return e instanceof CommandException
        || String.valueOf(e.getMessage()).contains(ExclusiveClientAttachLock.PERMANENT_REFUSAL)
        || Stream.concat(Stream.of(e), Stream.of(e.getSuppressed()))
            .allMatch(one ->
                one instanceof DeviceException refusal
                    && refusal.failure() == IoFailure.NOT_SUPPORTED);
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
