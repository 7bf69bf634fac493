package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Splitter;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.FileSystemUsage.Amount;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Measures how full the file systems of an attachment are, and stores the result among the
 * attachment's files. Nodes and commands only read that file, so they never wait for a file system.
 *
 * <p>A child process measures, because a process that is blocked on the device that it serves
 * cannot be killed. It opens no file, but makes the mount busy for an instant. A lock therefore
 * lets an unmount {@linkplain #suspend exclude} it, and also keeps blocked measurements from piling
 * up.
 *
 * <p>Threading: any thread, in any process.
 */
public final class FileSystemProbe {

  static final String FILE = "usage";

  private static final System.Logger LOG = System.getLogger(FileSystemProbe.class.getName());
  private static final Duration TIMEOUT = Duration.ofSeconds(5);
  private static final Duration SUSPEND_TIMEOUT = Duration.ofSeconds(30);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(20);
  private static final Duration STALE_AGE = Duration.ofMinutes(1);

  private FileSystemProbe() {}

  private static Path file(String array) {
    return AttachmentStateRecord.directory(array).resolve(FILE);
  }

  /** Returns the stored result, which is empty if the supervisor is of an earlier release. */
  public static List<FileSystemUsage> latest(AttachmentStateRecord attachment, Env env) {
    FileSystemUsageRecord stored;
    try {
      stored = FileSystemUsageRecord.read(file(attachment.name()));
    } catch (IOException e) {
      return List.of();
    }
    // The device itself is not checked, because a sandboxed node in a container sees another boot
    // ID.
    if (!attachment.isAlive() || !attachment.binding().equals(stored.binding())) {
      return List.of();
    }
    return attachment.reported().isServing()
            && env.wallClock().millis() - stored.timeMillis() < STALE_AGE.toMillis()
        ? stored.fileSystems()
        : stored.fileSystems().stream().map(FileSystemUsage::asStale).toList();
  }

  /**
   * Measures now. If that fails or takes more than a few seconds, this method returns the previous
   * result.
   */
  public static List<FileSystemUsage> fresh(AttachmentStateRecord attachment, Env env) {
    Await.atMost(
        Await.start(
            env::ioWhenPossible,
            () -> {
              try (var _ = suspend(attachment.name(), env)) {
                // A measurement in progress may have begun before the change that the caller wants
                // to see.
              }
              refresh(attachment, env);
              return true;
            }),
        TIMEOUT,
        env);
    return latest(attachment, env);
  }

  /** Measures, unless the device is stalled or the lock is taken. This method can block. */
  static void refresh(AttachmentStateRecord attachment, Env env) {
    Optional<Path> device = attachment.withoutLostDevice().device();
    if (!attachment.reported().isServing() || attachment.isSnapshot()) {
      return;
    }
    Path file = file(attachment.name());
    try (LockFile lock = LockFile.tryAcquire(file).orElse(null)) {
      if (lock == null) {
        return;
      }
      List<FileSystemUsage> found =
          device.isPresent() ? measure(attachment.name(), device.get()) : List.of();
      if (found.isEmpty()) {
        Files.deleteIfExists(file);
      } else {
        new FileSystemUsageRecord(attachment.binding(), env.wallClock().millis(), found)
            .write(file);
      }
    } catch (IOException e) {
      LOG.log(
          System.Logger.Level.DEBUG, "cannot measure the file systems of " + attachment.name(), e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private static List<FileSystemUsage> measure(String array, Path device)
      throws IOException, InterruptedException {
    List<FileSystemUsage> found = new ArrayList<>();
    for (MountedFileSystem one : MountedFileSystem.on(device)) {
      MountPoint mount = one.mount();
      long[] values = statfs(mount.path());
      // After an unmount, the values would be those of the parent directory's file system.
      if (MountedFileSystem.on(device).contains(one)) {
        long unit = values[0];
        var bytes = new Amount(values[1] * unit, (values[1] - values[2]) * unit, values[3] * unit);
        var inodes = new Amount(values[4], values[4] - values[5], values[5]);
        found.add(
            new FileSystemUsage(
                array,
                HostName.local(),
                mount.path().toString(),
                mount.type(),
                one.isReadOnly(),
                one.isResizable(),
                bytes,
                inodes,
                false));
      }
    }
    return found;
  }

  /**
   * Returns the block size, the total, free and available blocks, and the total and free inodes.
   */
  private static long[] statfs(Path directory) throws IOException, InterruptedException {
    Process process =
        ExternalProgramRunner.builder(
                List.of("stat", "-f", "-c", "%S %b %f %a %c %d", directory.toString()))
            .redirectErrorStream(false)
            .redirectError(ProcessBuilder.Redirect.DISCARD)
            .start();
    if (!process.waitFor(TIMEOUT)) {
      process.toHandle().destroyForcibly();
    }
    // The output ends only when the process has exited and released the mount.
    String output = new String(process.getInputStream().readAllBytes(), UTF_8).strip();
    if (!output.matches("\\d{1,18}( \\d{1,18}){5}")) {
      throw new IOException("stat cannot measure " + directory);
    }
    return Splitter.on(' ').splitToStream(output).mapToLong(Long::parseLong).toArray();
  }

  /**
   * Waits for a measurement in progress, and prevents others until the result is closed. The wait
   * is limited, because a stopped supervisor may hold the lock.
   */
  static Closeable suspend(String array, Env env) {
    long deadline = env.millis() + SUSPEND_TIMEOUT.toMillis();
    try {
      while (env.millis() < deadline) {
        Optional<LockFile> lock = LockFile.tryAcquire(file(array));
        if (lock.isPresent()) {
          return lock.get();
        }
        env.sleep(POLL_INTERVAL);
      }
    } catch (IOException e) {
      // A measurement cannot get the lock either.
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    return () -> {};
  }
}
