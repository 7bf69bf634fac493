package io.mirrorctl.cli.setup;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_16BE;
import static java.nio.charset.StandardCharsets.UTF_16LE;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Utf8;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.Charset;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFileAttributeView;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Optional;

/** The text of a configuration file, with an encoding that reproduces the file's bytes. */
record FileContents(String text, Charset encoding) {
  FileContents(String text) {
    this(text, UTF_8);
  }

  /** Reads a file. The result is empty if the file does not exist. */
  static Optional<FileContents> read(HostSystem host, String file) throws IOException {
    byte[] bytes;
    try {
      bytes = SizeLimitedFileIo.read(host.path(file));
    } catch (NoSuchFileException e) {
      return Optional.empty();
    }
    Charset encoding =
        switch (bytes.length < Character.BYTES ? 0 : ByteBuffer.wrap(bytes).getChar()) {
          case 0xfeff -> UTF_16BE;
          case 0xfffe -> UTF_16LE;
          default -> Utf8.isWellFormed(bytes) ? UTF_8 : ISO_8859_1;
        };
    return Optional.of(new FileContents(new String(bytes, encoding), encoding));
  }

  /**
   * Writes a file atomically and durably. An existing file keeps its owner and mode, and a symbolic
   * link stays a link. A new file is readable only by its owner.
   */
  void write(HostSystem host, String file) throws IOException {
    if (!Files.exists(host.path(file))) {
      host.write(file, text);
      return;
    }
    Path target = host.path(file).toRealPath();
    PosixFileAttributes old = Files.readAttributes(target, PosixFileAttributes.class);
    // SizeLimitedFileIo writes to this file and keeps its attributes.
    Path staged = target.resolveSibling(target.getFileName() + ".new");
    Files.deleteIfExists(staged);
    Files.createFile(
        staged, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------")));
    var attributes = Files.getFileAttributeView(staged, PosixFileAttributeView.class);
    attributes.setOwner(old.owner());
    attributes.setGroup(old.group());
    attributes.setPermissions(old.permissions());
    SizeLimitedFileIo.replace(target, text.getBytes(encoding));
  }
}
