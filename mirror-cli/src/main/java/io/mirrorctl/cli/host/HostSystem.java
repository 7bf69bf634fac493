package io.mirrorctl.cli.host;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.host.HostPrograms;
import io.mirrorctl.node.host.Systemd;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFileAttributeView;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Optional;

/**
 * The host system that a command configures.
 *
 * @param root the root directory of the host's files
 * @param programs runs programs on the host
 */
public record HostSystem(Path root, HostPrograms programs) {
  /** The path of the file that records what {@code mirrorctl setup} has installed. */
  public static final String SETUP_STATE = "/etc/mirrorctl/setup.json";

  /** The directory in which the services store their state. */
  public static final String STATE_DIRECTORY = "/var/lib/mirrorctl";

  /** Returns the running system. */
  public static HostSystem local() {
    return new HostSystem(Path.of("/"), HostPrograms.LOCAL);
  }

  /** Resolves an absolute path against the directory that serves as this host's root. */
  public Path path(String absolute) {
    return root.resolve(absolute.substring(1));
  }

  public boolean runsSystemd() {
    return Systemd.runs(root);
  }

  public Systemd systemd() {
    return new Systemd(programs);
  }

  /** Runs an action, however long it takes. */
  public void run(String... command) throws IOException {
    var _ = programs.run(List.of(command));
  }

  /** Runs a query with a timeout, and returns its standard output and standard error. */
  public String query(String... command) throws IOException {
    return programs.query(List.of(command));
  }

  /** Runs a query with a timeout, and returns whether its exit status is 0. */
  public boolean succeeds(String... command) throws IOException {
    return programs.succeeds(List.of(command));
  }

  /** Returns the text of a file, or empty if the file does not exist. */
  public Optional<String> read(String file) throws IOException {
    return readBytes(file).map(bytes -> new String(bytes, UTF_8));
  }

  /** Returns the bytes of a file, or empty if the file does not exist. */
  public Optional<byte[]> readBytes(String file) throws IOException {
    try {
      return Optional.of(SizeLimitedFileIo.read(path(file)));
    } catch (NoSuchFileException e) {
      return Optional.empty();
    }
  }

  /**
   * Replaces a file atomically and durably. The file is readable only by its owner, even while it
   * is being written.
   */
  public void write(String file, String text) throws IOException {
    write(file, text, "rw-------");
  }

  /** Replaces a file atomically and durably with one that has a mode such as {@code rw-r--r--}. */
  public void write(String file, String text, String mode) throws IOException {
    Path target = path(file);
    Files.createDirectories(target.getParent());
    Files.setPosixFilePermissions(stage(target), PosixFilePermissions.fromString(mode));
    SizeLimitedFileIo.replace(target, text.getBytes(UTF_8));
  }

  /**
   * Replaces an existing file atomically and durably. The file keeps its owner and mode, and a
   * symbolic link stays a link.
   */
  public void overwrite(String file, byte[] content) throws IOException {
    Path target = path(file).toRealPath();
    PosixFileAttributes old = Files.readAttributes(target, PosixFileAttributes.class);
    var attributes = Files.getFileAttributeView(stage(target), PosixFileAttributeView.class);
    attributes.setOwner(old.owner());
    attributes.setGroup(old.group());
    attributes.setPermissions(old.permissions());
    SizeLimitedFileIo.replace(target, content);
  }

  /**
   * Creates the temporary file of {@link SizeLimitedFileIo#replace}, which keeps its attributes.
   */
  private static Path stage(Path target) throws IOException {
    Path staged = target.resolveSibling(target.getFileName() + ".new");
    Files.deleteIfExists(staged);
    return Files.createFile(
        staged, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------")));
  }
}
