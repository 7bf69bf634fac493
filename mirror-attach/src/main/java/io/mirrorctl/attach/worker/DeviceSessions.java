package io.mirrorctl.attach.worker;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * The worker's side of the channel that controls the process. This class starts a {@link
 * DeviceSession} on a thread of its own for each device that the supervisor adds, and answers pings
 * for all of them.
 */
final class DeviceSessions {
  /** The time for which a stopping worker waits for its loops, while the other devices pause. */
  private static final Duration STOP_TIMEOUT = Duration.ofSeconds(2);

  private final SupervisorWorkerChannel supervisor;
  private final Consumer<Error> onError;
  private final Env env;
  private final Set<DeviceSession> sessions = ConcurrentHashMap.newKeySet();

  /**
   * Creates an empty set of sessions.
   *
   * @param onError receives a failure after which the process cannot be trusted
   */
  DeviceSessions(SupervisorWorkerChannel supervisor, Consumer<Error> onError, Env env) {
    this.supervisor = supervisor;
    this.onError = onError;
    this.env = env;
  }

  /** Serves devices until the supervisor ends the channel or exits. */
  void run() {
    try {
      while (true) {
        SupervisorWorkerChannel.Message command = supervisor.receive();
        switch (command.type()) {
          case ADD -> env.ioWhenPossible(() -> serve(command));
          case PING ->
              BackgroundTasks.onSuccess(
                  forAll(DeviceSession::ping),
                  _ -> supervisor.send(SupervisorWorkerChannel.Type.ALIVE, ""));
          default -> {}
        }
      }
    } catch (IOException e) {
      stopAll();
    }
  }

  private void stopAll() {
    try {
      boolean _ = Await.completesWithin(forAll(DeviceSession::stop), STOP_TIMEOUT);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private CompletableFuture<?> forAll(Function<DeviceSession, CompletableFuture<?>> action) {
    return CompletableFuture.allOf(
        sessions.stream().map(action).toArray(CompletableFuture<?>[]::new));
  }

  private void serve(SupervisorWorkerChannel.Message added) {
    if (added.descriptors().isEmpty()) {
      return; // The kernel has closed the channel, because this process has too many open files.
    }
    List<NativeFileDescriptor> files = added.descriptors().subList(1, added.descriptors().size());
    // The channel is closed last, because its end tells the supervisor that the device is free.
    try (var channel =
        new SupervisorWorkerChannel(new UnixSocket(added.descriptors().getFirst()))) {
      try {
        serve(channel, name(added.text().lines().toList(), files));
      } catch (IOException e) {
        channel.send(SupervisorWorkerChannel.Type.UNABLE, String.valueOf(e.getMessage()));
      } catch (Error e) {
        onError.accept(e);
      } finally {
        files.forEach(NativeFileDescriptor::close);
      }
    }
  }

  private void serve(SupervisorWorkerChannel channel, DeviceDescriptors descriptors)
      throws IOException {
    var session = new DeviceSession(channel, descriptors, env);
    sessions.add(session);
    try {
      session.run(channel.receive());
    } finally {
      sessions.remove(session);
    }
  }

  private static DeviceDescriptors name(List<String> names, List<NativeFileDescriptor> files)
      throws IOException {
    if (files.size() != names.size()) {
      throw new IOException(
          "the worker process has too many open files; raise its limit, for example with LimitNOFILE");
    }
    Map<String, NativeFileDescriptor> byName = new HashMap<>();
    for (int i = 0; i < names.size(); i++) {
      byName.put(names.get(i), files.get(i));
    }
    return DeviceDescriptors.of(byName);
  }
}
