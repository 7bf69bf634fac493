package io.mirrorctl.node.image;

import com.google.common.io.Closer;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.SourceHandle;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.Closeable;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.FileTime;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/**
 * The files that one import has open: the image, the files that it names, and temporary files.
 *
 * <p>Threading: one thread at a time.
 */
final class SourceFiles implements Closeable {
  private static final int MAX_FILES = 2048;

  private record Opened(RawFile file, FileTime modified) {}

  private final Closer resources = Closer.create();
  private final Map<Path, Opened> opened = new LinkedHashMap<>();
  private final Path image;
  private final ImportListener listener;

  SourceFiles(Path image, ImportListener listener) {
    this.image = image;
    this.listener = listener;
  }

  /** Closes a resource together with the files. */
  <C extends Closeable> C own(C resource) {
    return resources.register(resource);
  }

  /** Opens the image, which may be in use only if {@code force} is set. */
  RawFile openImage(boolean force) throws IOException {
    return open(image, force);
  }

  /**
   * Opens and reports a file that an image names, which must be a regular file beside the image.
   */
  RawFile openNamed(RawFile namer, String name) throws IOException {
    int before = opened.size();
    RawFile file = openNamedSilently(namer, name);
    if (opened.size() > before) {
      listener.note("%s refers to %s, which is also read".formatted(namer.name(), file.name()));
    }
    return file;
  }

  /** Works like {@link #openNamed}, but does not report the file. */
  RawFile openNamedSilently(RawFile namer, String name) throws IOException {
    Path real = resolve(namer, name);
    Opened known = opened.get(real);
    if (known != null) {
      return known.file();
    }
    if (opened.size() == MAX_FILES) {
      throw namer.unsupported("consists of more than %d files".formatted(MAX_FILES));
    }
    return open(real, false);
  }

  /** Returns the directory that contains the image itself, rather than a link to it. */
  Path directory() throws IOException {
    return Objects.requireNonNull(image.toRealPath().getParent());
  }

  private Path resolve(RawFile namer, String name) throws IOException {
    Path directory = directory();
    Path named;
    try {
      named = directory.resolve(name).normalize();
    } catch (InvalidPathException _) {
      throw namer.damaged("it contains an invalid file name");
    }
    // The name is checked first, because even a lookup elsewhere can mount a network share.
    if (directory.equals(named.getParent())
        || Objects.equals(image.toAbsolutePath().normalize().getParent(), named.getParent())) {
      if (!Files.exists(named)) {
        throw ArrayException.failed(
            "%s refers to \"%s\", which is missing; put that file into %s"
                .formatted(namer.name(), name, directory));
      }
      Path real = named.toRealPath();
      if (directory.equals(real.getParent()) && Files.isRegularFile(real)) {
        return real;
      }
    }
    throw ArrayException.failed(
        "%s refers to \"%s\", but an import reads only regular files in %s itself; if you trust the image, convert it with qemu-img convert -O raw, and import the result"
            .formatted(namer.name(), name, directory));
  }

  private RawFile open(Path path, boolean force) throws IOException {
    SourceHandle handle = own(new SourceHandle(path));
    FileTime modified = Files.getLastModifiedTime(handle.path());
    Optional<String> use = handle.claim();
    if (use.isPresent()) {
      if (!force) {
        throw ArrayException.refused(
            "a copy of a source that is in use would be inconsistent: " + use.get());
      }
      listener.note(
          "%s is in use, so the volume may be inconsistent and lack recent writes".formatted(path));
    }
    FileChannel channel = own(FileChannel.open(handle.path()));
    Optional<BlockDevice> device =
        channel.size() < ChecksumArea.BLOCK_BYTES || !opened.isEmpty()
            ? Optional.empty()
            : Optional.of(own(FileDevice.open(handle.path(), new DeviceAccess.ReadOnly())));
    var file = new RawFile(path.toString(), handle.path(), channel, channel.size(), device);
    opened.put(path, new Opened(file, modified));
    return file;
  }

  /** Returns the directory of temporary files, which may be too large for a /tmp in memory. */
  static Path temporaryDirectory() {
    String chosen = System.getenv().getOrDefault("TMPDIR", "");
    return Path.of(chosen.isEmpty() ? "/var/tmp" : chosen);
  }

  /** Creates a writable file without a directory entry, which not even SIGKILL leaves behind. */
  RawFile createTemporary(String name) throws IOException {
    Path path;
    try {
      path = Files.createTempFile(temporaryDirectory(), "mirrorctl-import", "");
    } catch (IOException e) {
      throw ArrayException.failed(
          "cannot create a temporary file in %s; set TMPDIR to a writable directory"
              .formatted(temporaryDirectory()),
          e);
    }
    try {
      return new RawFile(
          name,
          own(new SourceHandle(path)).path(),
          own(FileChannel.open(path, StandardOpenOption.READ, StandardOpenOption.WRITE)),
          0,
          Optional.empty());
    } finally {
      Files.delete(path);
    }
  }

  /** Fails if a file has been written since it was opened. */
  void checkUnchanged() throws IOException {
    for (Opened one : opened.values()) {
      RawFile file = one.file();
      if (file.channel().size() != file.sizeBytes()
          || !Files.getLastModifiedTime(file.path()).equals(one.modified())) {
        throw RawFile.changed(file.name());
      }
    }
  }

  @Override
  public void close() throws IOException {
    resources.close();
  }
}
