package io.mirrorctl.attach;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * What the attachments of one supervisor process have in common: the worker process, the descriptor
 * store and a periodic check of the devices. The {@link AttachmentService} has any number of
 * attachments, and {@code attach --foreground} has one.
 *
 * <p>Threading: any thread. No lock is held while an attachment waits for its device or its nodes.
 */
final class AttachmentHost {
  private static final System.Logger LOG = System.getLogger(AttachmentHost.class.getName());

  private static final Duration CHECK_INTERVAL = Duration.ofSeconds(2);

  /** Each measurement starts a process, so the arrays of a larger host take turns. */
  private static final int MEASUREMENTS_PER_CHECK = 4;

  private static final int MIN_CHECKS_PER_ROUND = 2;
  private static final int MAX_CHECKS_PER_ROUND = 15;

  private final boolean isService;
  private final SharedWorker worker;
  private final SystemdDescriptorStore store;
  private final Consumer<BlockDeviceAttachment> onDeviceLost;
  private final Env env;
  private final Map<String, BlockDeviceAttachment> attachments = new ConcurrentHashMap<>();
  private final AtomicLong checks = new AtomicLong();

  /**
   * Prepares this process to supervise attachments.
   *
   * @param workerSocket the path at which new workers connect
   * @param onDeviceLost receives an attachment whose device another program has disconnected; it
   *     must not block
   */
  AttachmentHost(
      boolean isService,
      Path workerSocket,
      SystemdDescriptorStore store,
      Consumer<BlockDeviceAttachment> onDeviceLost,
      Env env) {
    this.isService = isService;
    this.worker = new SharedWorker(workerSocket, env);
    this.store = store;
    this.onDeviceLost = onDeviceLost;
    this.env = env;
    disableOomKiller();
    var _ =
        SignalHandlers.install(
            "HUP",
            () -> {
              var _ = worker.reload(); // Each attachment logs and records a failure.
            });
    Future<?> _ = env.repeat("check the attached devices", CHECK_INTERVAL, this::checkDevices);
  }

  /**
   * Exempts this process from the OOM killer. The kernel depends on this process when it must write
   * back pages to free memory.
   */
  private static void disableOomKiller() {
    try {
      Files.writeString(Path.of("/proc/self/oom_score_adj"), "-1000");
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "the kernel may kill this process when memory is low, because the OOM score"
              + " cannot be set: {0}",
          e.toString());
    }
  }

  /** Checks all devices. If one check blocks, the next run skips that device. */
  private void checkDevices() {
    List<String> swapTable = ActiveSwapDetector.table();
    attachments.values().forEach(attachment -> attachment.checkDevice(swapTable));
    measureFileSystems();
  }

  private void measureFileSystems() {
    List<BlockDeviceAttachment> all = all();
    int round =
        Math.clamp(all.size() / MEASUREMENTS_PER_CHECK, MIN_CHECKS_PER_ROUND, MAX_CHECKS_PER_ROUND);
    for (int i = Math.floorMod(checks.getAndIncrement(), round); i < all.size(); i += round) {
      BlockDeviceAttachment attachment = all.get(i);
      env.ioWhenPossible(() -> FileSystemProbe.refresh(attachment.record(), env));
    }
  }

  boolean isService() {
    return isService;
  }

  SharedWorker worker() {
    return worker;
  }

  SystemdDescriptorStore store() {
    return store;
  }

  Env env() {
    return env;
  }

  void onDeviceLost(BlockDeviceAttachment attachment) {
    onDeviceLost.accept(attachment);
  }

  void add(BlockDeviceAttachment attachment) {
    attachments.put(attachment.array(), attachment);
  }

  void remove(BlockDeviceAttachment attachment) {
    attachments.remove(attachment.array(), attachment);
  }

  Optional<BlockDeviceAttachment> find(String array) {
    return Optional.ofNullable(attachments.get(array));
  }

  List<BlockDeviceAttachment> all() {
    return List.copyOf(attachments.values());
  }
}
