package io.mirrorctl.attach;

import com.google.common.base.Enums;
import io.mirrorctl.attach.AttachmentServiceChannel.Message;
import io.mirrorctl.attach.AttachmentServiceChannel.MessageType;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.Systemd;
import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * Sends requests to this host's {@link AttachmentService}. A request is repeated if the service
 * restarts before it has replied.
 */
public final class AttachmentServiceClient {
  private static final Duration RETRY_INTERVAL = Duration.ofMillis(200);

  /** The maximum time to wait for a service that is starting. */
  private static final Duration START_TIMEOUT = Duration.ofMinutes(2);

  /** The time after which a forced detach proceeds without the service. */
  private static final Duration ABORT_TIMEOUT = Duration.ofSeconds(10);

  private final Env env;

  public AttachmentServiceClient(Env env) {
    this.env = env;
  }

  /**
   * Returns whether the service can attach arrays for this process. That requires an installed unit
   * that sees the same files and networks, or a service that was started without systemd.
   */
  public static boolean isAvailable() throws IOException {
    if (!AttachmentUnits.managesAttachments()) {
      return Files.isDirectory(AttachmentStateRecord.SERVICE_DIRECTORY);
    }
    return sharesNamespacesWithSystemd()
        && AttachmentUnits.property(AttachmentService.UNIT, "LoadState").equals("loaded");
  }

  /** Starts the service if it has exited, without waiting for it. */
  public static void startIfStopped() throws IOException {
    if (AttachmentUnits.managesAttachments()
        && !Files.isDirectory(AttachmentStateRecord.SERVICE_DIRECTORY)) {
      Systemd.LOCAL.run("start", "--no-block", AttachmentService.UNIT);
    }
  }

  private static boolean sharesNamespacesWithSystemd() {
    try {
      for (String namespace : List.of("ns/mnt", "ns/net")) {
        if (!Files.readSymbolicLink(Path.of("/proc/self", namespace))
            .equals(Files.readSymbolicLink(Path.of("/proc/1", namespace)))) {
          return false;
        }
      }
      // A container may see the host's /run.
      return Files.readString(Path.of("/proc/1/comm")).strip().equals("systemd");
    } catch (IOException e) {
      return false; // This process runs in a sandbox.
    }
  }

  /**
   * Attaches an array, and mounts it if the request says so. The service is started if necessary.
   * If this process exits while it waits for a node, the service stops waiting too.
   *
   * @param notes receives the reason if the service has to wait
   */
  public void attach(BlockDeviceAttachment.Request request, Consumer<String> notes)
      throws IOException, InterruptedException {
    Message message = Message.attach(request, FirstNodeConnector.newClientId(env));
    long deadline = env.millis() + START_TIMEOUT.toMillis();
    Optional<Message> result = Optional.empty();
    while (result.isEmpty()) {
      Optional<AttachmentServiceChannel> channel = connect();
      if (channel.isPresent()) {
        result = exchange(channel.get(), message, notes, () -> {});
        deadline = env.millis() + START_TIMEOUT.toMillis();
      } else if (env.millis() > deadline) {
        throw notRunning();
      } else {
        if (AttachmentUnits.managesAttachments()) {
          // If this start fails, systemd keeps trying.
          var _ = Systemd.LOCAL.tryRun("start", AttachmentService.UNIT);
        }
        env.sleep(RETRY_INTERVAL);
      }
    }
    check(result.get());
    if (request.mountPoint().isPresent()) {
      mount(request, notes);
    }
  }

  /** Mounts in this process, because a restart of the service would kill a FUSE mount helper. */
  private void mount(BlockDeviceAttachment.Request request, Consumer<String> notes)
      throws IOException, InterruptedException {
    AttachmentStateRecord attached = AttachmentStateRecord.find(request.array()).orElseThrow();
    try {
      FileSystemMounter.mount(request, attached.device().orElseThrow());
    } catch (IOException e) {
      new AttachmentDetacher(attached, notes, env).stop(() -> {});
      throw e;
    }
  }

  /**
   * Makes the service detach an array. Returns when the service no longer holds the attachment, or
   * has stopped. The attachment's files show whether the detach has succeeded.
   */
  void detach(AttachmentStateRecord attachment, Consumer<String> notes, Runnable onProgress)
      throws InterruptedException {
    var _ = call(Message.about(MessageType.DETACH, attachment), notes, onProgress, Long.MAX_VALUE);
  }

  /** Makes the service abort a device. Returns false if the service does not reply in time. */
  boolean abort(AttachmentStateRecord attachment) throws InterruptedException {
    long deadline = env.millis() + ABORT_TIMEOUT.toMillis();
    var reply =
        Await.start(
            env.io(),
            () -> {
              try {
                return call(
                    Message.about(MessageType.ABORT, attachment), _ -> {}, () -> {}, deadline);
              } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                return Optional.empty();
              }
            });
    return Await.completesWithin(reply, ABORT_TIMEOUT) && reply.join().isPresent();
  }

  /**
   * Makes the service switch to a worker of the installed version.
   *
   * @throws CommandException if the previous version keeps running
   */
  public void reload() throws IOException, InterruptedException {
    long deadline = env.millis() + START_TIMEOUT.toMillis();
    check(
        call(new Message(MessageType.RELOAD, Map.of()), _ -> {}, () -> {}, deadline)
            .orElseThrow(AttachmentServiceClient::notRunning));
  }

  /** Returns the result of a request, or empty if the service stops or the deadline passes. */
  private Optional<Message> call(
      Message request, Consumer<String> notes, Runnable onProgress, long deadlineMillis)
      throws InterruptedException {
    while (Files.isDirectory(AttachmentStateRecord.SERVICE_DIRECTORY)
        && env.millis() < deadlineMillis) {
      Optional<Message> result =
          connect().flatMap(channel -> exchange(channel, request, notes, onProgress));
      if (result.isPresent()) {
        return result;
      }
      env.sleep(RETRY_INTERVAL);
    }
    return Optional.empty();
  }

  private static Optional<AttachmentServiceChannel> connect() {
    try {
      return Optional.of(
          new AttachmentServiceChannel(
              SocketChannel.open(UnixDomainSocketAddress.of(AttachmentServiceChannel.SOCKET))));
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  /** Sends a request, and closes the channel. Returns empty if the service exits too early. */
  private static Optional<Message> exchange(
      AttachmentServiceChannel channel,
      Message request,
      Consumer<String> notes,
      Runnable onProgress) {
    try (channel) {
      channel.send(request);
      while (true) {
        Message reply = channel.receive();
        switch (reply.type()) {
          case NOTE -> notes.accept(reply.get("text"));
          case PROGRESS -> onProgress.run();
          case RESULT -> {
            return Optional.of(reply);
          }
          default -> {}
        }
      }
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  private static void check(Message result) throws CommandException {
    ExitCode code = Enums.getIfPresent(ExitCode.class, result.get("code")).or(ExitCode.FAILED);
    if (code != ExitCode.DONE) {
      throw new CommandException(code, result.get("text"));
    }
  }

  private static CommandException notRunning() {
    return new CommandException(
        ExitCode.FAILED,
        "the attach service does not listen at %s; see journalctl -u %s"
            .formatted(AttachmentServiceChannel.SOCKET, AttachmentService.UNIT));
  }
}
