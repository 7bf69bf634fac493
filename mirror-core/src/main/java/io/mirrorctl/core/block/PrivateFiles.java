package io.mirrorctl.core.block;

import com.google.common.collect.ImmutableSet;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.FileAttribute;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.HashSet;
import java.util.Set;

/**
 * Creates files and directories that only their owner can access, whatever the umask is. A file or
 * directory that already exists keeps its mode.
 */
public final class PrivateFiles {
  private static final System.Logger LOG = System.getLogger(PrivateFiles.class.getName());

  private static final FileAttribute<Set<PosixFilePermission>> FILE =
      PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------"));
  private static final FileAttribute<Set<PosixFilePermission>> DIRECTORY =
      PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------"));

  private PrivateFiles() {}

  /** Creates an empty file, which must not exist. */
  @CanIgnoreReturnValue
  public static Path createFile(Path file) throws IOException {
    return Files.createFile(file, FILE);
  }

  /** Creates a directory and its missing parents. */
  @CanIgnoreReturnValue
  public static Path createDirectories(Path directory) throws IOException {
    return Files.createDirectories(directory, DIRECTORY);
  }

  /** Opens a file for writing, and creates it if it is missing. */
  public static FileChannel open(Path file, StandardOpenOption... more) throws IOException {
    return FileChannel.open(file, writing(more), FILE);
  }

  /** Creates an empty file unless it exists. */
  @CanIgnoreReturnValue
  public static Path createIfMissing(Path file) throws IOException {
    open(file).close();
    return file;
  }

  /** Creates or overwrites a file with UTF-8 text. */
  @CanIgnoreReturnValue
  public static Path writeString(Path file, String text) throws IOException {
    return Files.writeString(createIfMissing(file), text);
  }

  private static Set<StandardOpenOption> writing(StandardOpenOption... more) {
    return ImmutableSet.<StandardOpenOption>builder()
        .add(StandardOpenOption.CREATE, StandardOpenOption.WRITE)
        .add(more)
        .build();
  }

  /** Calls {@link #restrictMember(Path)} if a new member is a local disk. */
  public static void restrictMember(BlockDevice member) {
    if (member instanceof FileDevice) {
      restrictMember(Path.of(member.name()));
    }
  }

  /**
   * Removes the access of the group and of other users to a member, if it is a regular file. A
   * failure is only logged, because the owner of the file may have shared it with this user.
   */
  public static void restrictMember(Path member) {
    if (!Files.isRegularFile(member)) {
      return;
    }
    try {
      Set<PosixFilePermission> mode = new HashSet<>(Files.getPosixFilePermissions(member));
      if (mode.retainAll(DIRECTORY.value())) {
        Files.setPosixFilePermissions(member, mode);
      }
    } catch (IOException _) {
      LOG.log(
          Level.WARNING,
          "other users may be able to read {0}, because its mode cannot be changed; its owner should run chmod go= on it",
          member);
    }
  }
}
