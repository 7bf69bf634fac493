package io.mirrorctl.attach.failover;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The files in {@code /run} through which the supervisor, the guard, the unit {@code
 * mirrorctl-failover@} and the commands communicate about one array. The files outlive a restart of
 * the supervisor, but not a reboot. Each is replaced atomically.
 */
public record FailoverDirectory(Path path) {
  /** The parent of all arrays' directories. The units name this path too. */
  public static final Path ROOT = Path.of("/run/mirrorctl/failover");

  /** The files of a directory. The script {@code guard} describes those that it reads. */
  public enum File {
    /** A {@link Request}. The supervisor deletes the file when this host has left. */
    REQUEST("request"),
    /** The reason why {@link Request#LEAVE} has failed, or why a pod's volume is not attached. */
    REFUSAL("refusal"),
    /** The state of the lease, from which a restarted supervisor continues. */
    LEASE("lease"),
    /** The most recently discovered nodes. */
    NODES("nodes"),
    /** Exists once the services have started, so that stopped ones are then left alone. */
    STARTED("started"),
    /** The devices that were stacked on an aborted device, until they have been removed. */
    STACK("stack"),
    /** The {@link FailoverConfig} of a {@link PodLease}. */
    CONFIG("config"),
    GUARD("guard"),
    DEADLINE("deadline"),
    ADDRESS("address"),
    UNITS("units");

    private final String fileName;

    File(String fileName) {
      this.fileName = fileName;
    }
  }

  /** What this host is asked to do, in the order of increasing urgency. */
  public enum Request {
    /** Hold the array, or stand by. */
    RUN,
    /** Release the array and stop standing by, unless the file system is busy. */
    LEAVE,
    /** Leave, kill the programs that keep the file system busy, and let a successor start. */
    KILL_AND_LEAVE,
    /** Leave immediately. Data that has not been written back is lost. */
    ABORT_AND_LEAVE
  }

  /** Returns the directory of an array on this host. */
  public static FailoverDirectory of(String array) {
    return new FailoverDirectory(ROOT.resolve(array));
  }

  /** Returns the directories in a parent such as {@link #ROOT}. */
  static List<FailoverDirectory> allIn(Path root) throws IOException {
    if (!Files.isDirectory(root)) {
      return List.of();
    }
    try (Stream<Path> directories = Files.list(root)) {
      return directories.map(FailoverDirectory::new).toList();
    }
  }

  String array() {
    return path.getFileName().toString();
  }

  boolean servesPods() {
    return path.startsWith(AttachmentStateRecord.PODS_DIRECTORY);
  }

  boolean exists(File file) {
    return Files.exists(path.resolve(file.fileName));
  }

  /** Returns the current request, or empty if this host takes no part in the array's failover. */
  public Optional<Request> request() throws IOException {
    return read(File.REQUEST)
        .flatMap(text ->
            Arrays.stream(Request.values()).filter(one -> one.name().equals(text)).findFirst());
  }

  /** Returns the last state of the lease since this host booted. */
  public Optional<Checkpoint> checkpoint() throws IOException {
    Optional<String> saved = read(File.LEASE);
    return saved.isPresent() ? Optional.of(Checkpoint.decode(saved.get())) : Optional.empty();
  }

  /** Returns the text of a file without its final newline, or empty if it does not exist. */
  public Optional<String> read(File file) throws IOException {
    return read(file.fileName);
  }

  private Optional<String> read(String name) throws IOException {
    try {
      return Optional.of(Files.readString(path.resolve(name)).stripTrailing());
    } catch (NoSuchFileException e) {
      return Optional.empty();
    }
  }

  /** Replaces a file with the text and a newline. */
  public void write(File file, String text) throws IOException {
    Path staged = path.resolve(file.fileName + "." + ProcessHandle.current().pid());
    PrivateFiles.writeString(staged, text.isEmpty() ? "" : text + "\n");
    Files.move(staged, path.resolve(file.fileName), StandardCopyOption.ATOMIC_MOVE);
  }

  /** Deletes a file if it exists. */
  public void delete(File file) throws IOException {
    Files.deleteIfExists(path.resolve(file.fileName));
  }

  /** Installs the guard script. A running guard keeps its version. */
  void installGuard() throws IOException {
    write(File.GUARD, guardScript());
  }

  /** Returns whether the installed guard script is the one of this supervisor. */
  boolean hasOwnGuard() throws IOException {
    return read(File.GUARD).equals(Optional.of(guardScript()));
  }

  private static String guardScript() throws IOException {
    try (InputStream script =
        requireNonNull(FailoverDirectory.class.getResourceAsStream(File.GUARD.fileName))) {
      return new String(script.readAllBytes(), UTF_8).strip();
    }
  }

  /** Returns the invocation ID of the last run of a unit that ended because of a stop request. */
  Optional<String> lastStoppedRun(String unit) throws IOException {
    return read("stopped-" + unit);
  }
}
