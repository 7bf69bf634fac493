package io.mirrorctl.attach;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.attach.AttachmentServiceChannel.Message;
import io.mirrorctl.attach.AttachmentServiceChannel.MessageType;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ListeningSocket;
import io.mirrorctl.net.PrivateSocket;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.StandardProtocolFamily;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * The supervisor of all attachments of a host, which runs as {@code mirrorctl-attachments.service}.
 * Commands reach it through an {@link AttachmentServiceClient}.
 *
 * <p>systemd keeps a copy of each device's descriptors, so requests wait while the supervisor
 * restarts ({@link AttachmentRecovery}). The service exits when it has nothing to do, and the next
 * attachment therefore starts the installed version.
 *
 * <p>Threading: any thread. Each request runs on its own thread, and holds no lock that another
 * array needs while it waits.
 */
public final class AttachmentService {
  private static final System.Logger LOG = System.getLogger(AttachmentService.class.getName());

  /** The name of the systemd unit. */
  public static final String UNIT = "mirrorctl-attachments";

  private static final Duration HEARTBEAT_INTERVAL = Duration.ofSeconds(1);
  private static final Duration IDLE_CHECK_INTERVAL = Duration.ofSeconds(1);

  /** The time for which a new service waits for its first request. */
  private static final Duration FIRST_REQUEST_TIMEOUT = Duration.ofSeconds(10);

  private final AttachmentHost host;
  private final Env env;
  private final CompletableFuture<Boolean> recovered = new CompletableFuture<>();
  private final CompletableFuture<Boolean> finished = new CompletableFuture<>();
  private final List<BooleanSupplier> reasonsToRun = new CopyOnWriteArrayList<>();

  /** The requests for an attachment that have not ended. */
  private final List<PendingAttach> pendingAttaches = new CopyOnWriteArrayList<>();

  /** The time before which the service does not exit. */
  private volatile long earliestExitMillis;

  @GuardedBy("this")
  private int activeRequests;

  private final Object reloadLock = new Object();

  /** The reload that has been requested but has not begun, and that later requests can share. */
  @GuardedBy("this")
  private Optional<CompletableFuture<Optional<String>>> nextReload = Optional.empty();

  /** Prepares the service. It handles no attachment before {@link #run} is called. */
  public AttachmentService(Env env) throws IOException {
    this.env = env;
    // A directory that outlived this process would make commands wait for a restart.
    if (!Files.isDirectory(AttachmentStateRecord.SERVICE_DIRECTORY)) {
      throw new CommandException(
          ExitCode.USAGE,
          "%s does not exist; run systemctl start %s instead"
              .formatted(AttachmentStateRecord.SERVICE_DIRECTORY, UNIT));
    }
    host =
        new AttachmentHost(
            true,
            AttachmentStateRecord.SERVICE_DIRECTORY.resolve(WorkerProcess.SOCKET),
            new SystemdDescriptorStore(Optional.ofNullable(System.getenv("NOTIFY_SOCKET"))),
            attachment -> runInBackground(() -> onDeviceLost(attachment)),
            env);
  }

  /** Keeps the service from exiting while a condition, which must not block, is true. */
  public void stayRunningWhile(BooleanSupplier condition) {
    reasonsToRun.add(condition);
  }

  /**
   * Takes over the attachments of the previous supervisor, and serves requests until nothing is
   * attached. The process must then exit.
   *
   * @param onReady runs when the service accepts requests
   */
  public void run(Runnable onReady) throws IOException, InterruptedException {
    Path socket = AttachmentServiceChannel.SOCKET;
    try (var _ = LockFile.tryAcquire(socket).orElseThrow(AttachmentService::alreadyRunning);
        var listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      AttachmentRecovery.run(host, this::runInBackground);
      earliestExitMillis = env.millis() + FIRST_REQUEST_TIMEOUT.toMillis();
      recovered.complete(true);
      Files.deleteIfExists(socket);
      PrivateSocket.bind(listener, socket, 0);
      var listening = ListeningSocket.of(listener, new Endpoint.Unix(socket));
      env.io().execute(() -> listening.acceptAll("attach service", env, this::admit));
      onReady.run();
      while (!Await.completesWithin(finished, IDLE_CHECK_INTERVAL)) {
        finishIfIdle();
      }
    }
  }

  private static CommandException alreadyRunning() {
    return new CommandException(
        ExitCode.FAILED, "the attach service is already running; see systemctl status " + UNIT);
  }

  private synchronized void finishIfIdle() {
    if (activeRequests == 0
        && env.millis() >= earliestExitMillis
        && host.all().isEmpty()
        && reasonsToRun.stream().noneMatch(BooleanSupplier::getAsBoolean)) {
      finished.complete(true);
    }
  }

  /**
   * Attaches an array.
   *
   * @param notes receives each new reason to wait for a node
   * @throws CommandException if the array is already attached on this host or another one
   */
  public BlockDeviceAttachment attach(BlockDeviceAttachment.Request request, Consumer<String> notes)
      throws IOException {
    recovered.join();
    return AttachmentCreator.start(request, host, notes, () -> false, _ -> {});
  }

  /** Starts a worker in the background, because an attachment is expected soon. */
  public void prepareWorker() {
    env.ioWhenPossible(host.worker()::prestart);
  }

  /** Returns the attachment of an array. Waits until the earlier attachments are recovered. */
  public Optional<BlockDeviceAttachment> find(String array) {
    recovered.join();
    return host.find(array);
  }

  /**
   * Fails all requests of an array's device, discards its unflushed writes, unmounts it lazily and
   * removes it. This method does not wait for a node, and also removes the remains of a dead
   * attachment.
   */
  public void abort(String array) throws IOException {
    Optional<BlockDeviceAttachment> attachment = find(array);
    if (attachment.isPresent()) {
      attachment.get().abort();
    }
    Optional<AttachmentStateRecord> leftover = AttachmentStateRecord.find(array);
    if (leftover.isPresent()) {
      Consumer<String> notes = text -> LOG.log(Level.WARNING, "{0}: {1}", array, text);
      boolean _ = new AttachmentDetacher(leftover.get(), notes, env).removeLeftoverIfUnlocked(true);
    }
  }

  /** Detaches all arrays concurrently, and waits for as long as that takes. */
  public void detachAll() {
    recovered.join();
    host.all().stream()
        .map(one -> CompletableFuture.runAsync(() -> detachOrLog(one), env.ioOrHere()))
        .toList()
        .forEach(CompletableFuture::join);
  }

  private static void detachOrLog(BlockDeviceAttachment attachment) {
    attachment.announceDetach();
    try {
      attachment.close();
    } catch (IOException e) {
      LOG.log(Level.ERROR, "{0}", CommandFailure.of(e).text());
    }
  }

  /**
   * Detaches an array, and stops its unit, because the command that asked for the detach may have
   * been interrupted. A unit that stayed active would ignore the next start.
   */
  static void detachAndStopUnit(BlockDeviceAttachment attachment) {
    detachOrLog(attachment);
    String array = attachment.array();
    try {
      // In this order, the checks spare a unit that is attaching the array again.
      if (attachment.owner() == AttachmentOwner.UNIT
          && AttachmentUnits.isUnitActive(array)
          && !AttachmentStateRecord.exists(array)) {
        AttachmentUnits.stopUnitOf(array);
      }
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: cannot stop the unit of the array: {1}", array, e.getMessage());
    }
  }

  private static void onDeviceLost(BlockDeviceAttachment attachment) {
    try {
      attachment.abort();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: {1}", attachment.array(), CommandFailure.of(e).text());
    }
    reattach(attachment.array(), attachment.owner());
  }

  /** Restarts the unit of a failed attachment, which has no process whose exit would do that. */
  static void reattach(String array, AttachmentOwner owner) {
    try {
      if (owner == AttachmentOwner.UNIT) {
        AttachmentUnits.restartUnitOf(array);
      }
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: cannot attach the array again: {1}", array, e.getMessage());
    }
  }

  private void admit(SocketChannel socket) throws IOException {
    synchronized (this) {
      if (finished.isDone()) {
        socket.close(); // The command starts a new service.
        return;
      }
      activeRequests++;
    }
    env.ioWhenPossible(() -> {
      try (var channel = new AttachmentServiceChannel(socket)) {
        new Exchange(channel).serve(channel.receive());
      } catch (IOException e) {
        LOG.log(Level.DEBUG, "a command has exited before its request was complete", e);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      } finally {
        onRequestEnded();
      }
    });
  }

  /** Runs a task on another thread, and keeps the service from exiting until it has ended. */
  private void runInBackground(Runnable task) {
    synchronized (this) {
      activeRequests++;
    }
    env.ioWhenPossible(() -> {
      try {
        task.run();
      } finally {
        onRequestEnded();
      }
    });
  }

  private synchronized void onRequestEnded() {
    activeRequests--;
    earliestExitMillis = Long.MIN_VALUE;
    finishIfIdle();
  }

  /**
   * Replaces the worker. Reloading the units of 50 arrays must not replace it 50 times in a row.
   */
  private void reload() throws CommandException {
    CompletableFuture<Optional<String>> result;
    synchronized (this) {
      result = nextReload.orElseGet(CompletableFuture::new);
      nextReload = Optional.of(result);
    }
    synchronized (reloadLock) {
      if (!result.isDone()) {
        synchronized (this) {
          nextReload = Optional.empty();
        }
        result.complete(host.worker().reload());
      }
    }
    Optional<String> failure = result.join();
    if (failure.isPresent()) {
      throw new CommandException(ExitCode.FAILED, failure.get());
    }
  }

  private record PendingAttach(String array, Exchange exchange, CompletableFuture<Boolean> ended) {}

  /** One request of a command, and the replies to it. */
  private final class Exchange {
    private final AttachmentServiceChannel channel;
    private volatile boolean commandExited;
    private volatile Runnable heartbeat = () -> send(MessageType.HEARTBEAT, Map.of());
    private String lastObstacle = "";

    Exchange(AttachmentServiceChannel channel) {
      this.channel = channel;
    }

    void serve(Message request) throws InterruptedException {
      var done = Await.start(env.ioOrHere(), () -> execute(request));
      while (!Await.completesWithin(done, HEARTBEAT_INTERVAL)) {
        heartbeat.run();
      }
      CommandFailure result = new CommandFailure(ExitCode.DONE, "");
      try {
        done.join();
      } catch (CompletionException e) {
        Throwable cause = e.getCause() == null ? e : e.getCause();
        result = CommandFailure.of(cause);
        if (!(cause instanceof IOException)) {
          LOG.log(Level.ERROR, "a request has failed", cause);
        }
      }
      send(MessageType.RESULT, Map.of("code", result.code().name(), "text", result.text()));
    }

    private boolean execute(Message request) throws IOException {
      Optional<BlockDeviceAttachment> existing =
          host.find(request.get("array"))
              .filter(found -> found.clientId().toString().equals(request.get("client")));
      switch (request.type()) {
        case ATTACH, ATTACH_SHARED -> {
          if (existing.isEmpty()) {
            attach(request.toRequest());
          }
        }
        case DETACH -> existing.ifPresent(this::detach);
        case ABORT -> {
          if (existing.isPresent()) {
            existing.get().abort();
          }
        }
        case RELOAD -> reload();
        default ->
            throw new CommandException(
                ExitCode.FAILED,
                "the running attach service is too old for this request; run mirrorctl upgrade,"
                    + " which explains how to restart it");
      }
      return true;
    }

    private void attach(BlockDeviceAttachment.Request request) throws IOException {
      // No two requests can wait for each other, because this copy precedes the addition.
      List<PendingAttach> earlier = List.copyOf(pendingAttaches);
      var pending = new PendingAttach(request.array(), this, new CompletableFuture<>());
      pendingAttaches.add(pending);
      try {
        earlier.stream()
            .filter(one -> one.array().equals(request.array()))
            .forEach(this::awaitIfCancelled);
        BlockDeviceAttachment attachment =
            AttachmentCreator.start(request, host, this::note, () -> commandExited, _ -> {});
        if (hasCommandExited()) {
          detachOrLog(attachment);
        }
      } finally {
        pendingAttaches.remove(pending);
        pending.ended().complete(true);
      }
    }

    /** A cancelled request keeps the array's lock until its attempt to connect has ended. */
    private void awaitIfCancelled(PendingAttach earlier) {
      if (earlier.exchange().hasCommandExited()) {
        note("waiting for a cancelled attach command to release the array");
        earlier.ended().join();
      }
    }

    private boolean hasCommandExited() {
      send(MessageType.HEARTBEAT, Map.of());
      return commandExited;
    }

    private void detach(BlockDeviceAttachment attachment) {
      BooleanSupplier advancing = attachment.newProgressCheck();
      heartbeat =
          () -> {
            String obstacle = attachment.detachObstacle();
            if (!obstacle.isEmpty() && !obstacle.equals(lastObstacle)) {
              note("waiting to detach: " + obstacle);
            }
            lastObstacle = obstacle;
            if (!commandExited && advancing.getAsBoolean()) {
              send(MessageType.PROGRESS, Map.of());
            }
          };
      detachAndStopUnit(attachment);
    }

    private void note(String text) {
      send(MessageType.NOTE, Map.of("text", text));
    }

    private void send(MessageType type, Map<String, String> values) {
      try {
        channel.send(new Message(type, values));
      } catch (IOException e) {
        commandExited = true;
      }
    }
  }
}
