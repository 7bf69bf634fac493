package io.mirrorctl.node.targets;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.StateFile.FailurePolicy;
import io.mirrorctl.scsi.state.FileLunRecordStore;
import io.mirrorctl.scsi.state.LunRecordStore;
import java.io.IOException;
import java.nio.charset.CharacterCodingException;
import java.nio.file.DirectoryStream;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.UnaryOperator;
import org.jspecify.annotations.Nullable;

/**
 * Stores the targets of a standalone node, one file per target; see docs/reference/formats.md. A
 * process has exclusive use of the files until it closes this store or exits.
 *
 * <p>Threading: one thread at a time.
 */
final class FileTargetStore implements TargetStore {
  private static final String TARGET_SUFFIX = ".target";
  private static final String NUMBERS_SUFFIX = ".numbers";

  private final Path directory;
  private final SessionFiles sessions = new SessionFiles();

  /** The lock on the directory, or null until the directory exists and is first used. */
  private @Nullable LockFile lock;

  FileTargetStore(Path directory) {
    this.directory = directory;
  }

  @Override
  public List<TargetRecord> read() throws IOException {
    List<TargetRecord> all = new ArrayList<>();
    if (!Files.isDirectory(directory)) {
      return all;
    }
    lock();
    try (DirectoryStream<Path> files = Files.newDirectoryStream(directory, "*" + TARGET_SUFFIX)) {
      for (Path file : files) {
        all.add(read(file));
      }
    }
    return all;
  }

  private void lock() throws IOException {
    if (lock == null) {
      lock =
          LockFile.tryAcquire(directory.resolve("targets"))
              .orElseThrow(() ->
                  new IOException(
                      "the iSCSI targets in %s are in use by another running node that has this node's name; give one of the nodes another --name"
                          .formatted(directory)));
    }
  }

  private TargetRecord read(Path file) throws IOException {
    TargetRecord target;
    try {
      target =
          TargetRecord.decode(
              stateFile(file).read().orElseThrow(() -> new NoSuchFileException(file.toString())));
      checkArgument(
          file.equals(file(target.name())), "it contains the definition of %s", target.name());
    } catch (CharacterCodingException e) {
      throw unusable(file, "it is not a text file");
    } catch (FileSystemException e) {
      throw e;
    } catch (IOException | IllegalArgumentException e) {
      throw unusable(file, e.getMessage());
    }
    return target;
  }

  private static IOException unusable(Path file, String why) {
    return new IOException(
        ("%s, which defines an iSCSI target, cannot be used: %s; restore it from a"
                + " backup. If you remove it instead, the target's LUN mappings and access rules"
                + " are lost, and you must create the target again")
            .formatted(file, why));
  }

  @Override
  public void put(TargetRecord target) throws IOException {
    StateFile file = stateFile(file(target.name()));
    file.createDirectories();
    lock();
    file.write(target.encode());
  }

  @Override
  public void remove(String name) throws IOException {
    stateFile(file(name)).delete();
    stateFile(numbersFile(name)).delete();
    sessions.erase(name);
  }

  @Override
  public SessionJournal.Store sessions() {
    return sessions;
  }

  /** The lists of sessions. A standalone node is the only head in all its incarnations. */
  private final class SessionFiles implements SessionJournal.Store {
    private boolean closed;

    @Override
    public synchronized Optional<String> read(String target) throws IOException {
      return listOf(target).read();
    }

    @Override
    public synchronized void update(String target, UnaryOperator<Optional<String>> change)
        throws IOException {
      if (closed) {
        return; // Another process may own the files by now.
      }
      Optional<String> current = read(target);
      Optional<String> next = change.apply(current);
      if (next.equals(current)) {
        return;
      }
      if (next.isPresent()) {
        listOf(target).write(next.get());
      } else {
        listOf(target).delete();
      }
    }

    private StateFile listOf(String target) {
      return new StateFile(directory.resolve(target + ".sessions"), FailurePolicy.RESERVE_SPACE);
    }

    synchronized void erase(String target) throws IOException {
      listOf(target).erase();
    }

    synchronized void close() {
      closed = true;
    }

    @Override
    public long head() {
      return 0;
    }

    @Override
    public boolean isGone(long head) {
      return false;
    }
  }

  @Override
  public ReleasedLunNumbers releasedNumbers(String target) throws IOException {
    Path file = numbersFile(target);
    try {
      return stateFile(file).read().map(ReleasedLunNumbers::decode).orElse(ReleasedLunNumbers.NONE);
    } catch (CharacterCodingException | IllegalArgumentException e) {
      throw new IOException(
          ("%s cannot be used: %s. This file lists previously assigned LUN numbers; restore it"
                  + " from a backup. Remove it only after all hosts have closed the unmapped LUNs of %s;"
                  + " otherwise, a host could overwrite another array when a LUN number is reused")
              .formatted(file, e.getMessage(), target),
          e);
    }
  }

  @Override
  public void putReleasedNumbers(String target, ReleasedLunNumbers numbers) throws IOException {
    stateFile(numbersFile(target)).write(numbers.encode());
  }

  private Path numbersFile(String target) {
    return directory.resolve(target + NUMBERS_SUFFIX);
  }

  @Override
  public LunRecordStore lunRecordStore(UUID array) {
    return new FileLunRecordStore(lunFile(array));
  }

  @Override
  public long lastLabelSequence(UUID array) throws IOException {
    Path file = labelNumberFile(array);
    String text = stateFile(file).read().orElse("0").strip();
    if (!text.matches("\\d{1,18}")) {
      throw new IOException(
          "%s must contain the sequence number of a LUN label, but \"%s\" is not a number; restore the file from a backup"
              .formatted(file, text));
    }
    return Long.parseLong(text);
  }

  @Override
  public void lastLabelSequence(UUID array, long number) throws IOException {
    stateFile(labelNumberFile(array)).write("%d\n".formatted(number));
  }

  private Path labelNumberFile(UUID array) {
    return directory.resolve(array + ".card");
  }

  @Override
  public void removeLun(UUID array) throws IOException {
    stateFile(lunFile(array)).delete();
  }

  private static StateFile stateFile(Path file) {
    return new StateFile(file, FailurePolicy.KEEP_OLD);
  }

  private Path lunFile(UUID array) {
    return directory.resolve(array + ".lun");
  }

  private Path file(String name) {
    return directory.resolve(name + TARGET_SUFFIX); // Target names contain no slashes.
  }

  @Override
  public void close() throws IOException {
    sessions.close();
    if (lock != null) {
      lock.close();
      lock = null;
    }
  }
}
