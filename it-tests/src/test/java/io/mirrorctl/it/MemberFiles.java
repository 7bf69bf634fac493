package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.lang.foreign.Arena;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** Creates the member files of new arrays, and inspects them while they are not in use. */
final class MemberFiles {
  static final long CHUNK_BYTES = 256 << 10;

  private MemberFiles() {}

  /** Creates zero-filled sparse files, and an array with an internal bitmap on them. */
  static List<Path> create(long bytes, Path... files) {
    return create(BitmapKind.INTERNAL, bytes, files);
  }

  /** Creates an array like {@link #create}, but with a clustered bitmap of four slots. */
  static List<Path> createShared(long bytes, Path... files) {
    return create(BitmapKind.CLUSTERED, bytes, files);
  }

  private static List<Path> create(BitmapKind kind, long bytes, Path... files) {
    try {
      new NewFiles(List.of(files), bytes, CHUNK_BYTES).make("test", kind, "c", 4, Env.system());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return List.of(files);
  }

  static Superblock superblock(Path file) throws IOException {
    try (BlockDevice device = FileDevice.open(file, new DeviceAccess.ReadOnly())) {
      return MemberMetadata.read(device).superblock().examinable().orElseThrow();
    }
  }

  /** Returns the number of set bits in all slots. */
  static long dirtyChunks(Path file) throws IOException {
    try (BlockDevice device = FileDevice.open(file, new DeviceAccess.ReadOnly())) {
      return MemberAudit.of(List.of(device)).dirtyChunks(0);
    }
  }

  /** Asserts that no slot of any member has a bit set, and that the data areas are identical. */
  static void assertEqualAndClean(List<Path> files) throws IOException {
    for (Path file : files) {
      assertThat(dirtyChunks(file)).as("bits set on %s", file).isZero();
    }
    runInProcess(List.of("compare", files.get(0).toString(), files.get(1).toString()));
  }

  /** Runs a command without the cost of starting a JVM. It must succeed. Returns its output. */
  static String runInProcess(List<String> command) {
    var output = new StringWriter();
    var printer = new PrintWriter(output);
    int status =
        Mirrorctl.commandLineFor(command.getFirst())
            .setOut(printer)
            .setErr(printer)
            .execute(command.toArray(String[]::new));
    assertThat(status).as("mirrorctl %s%n%s", String.join(" ", command), output).isZero();
    return output.toString();
  }

  /** Corrupts some bytes of the data area by writing directly to the file. */
  static void corrupt(Path file, long offset) throws IOException {
    long start = superblock(file).dataOffset() * SectorRange.SECTOR_BYTES;
    byte[] other = new byte[4096];
    Arrays.fill(other, (byte) 0x5A);
    try (var channel = FileChannel.open(file, StandardOpenOption.WRITE)) {
      channel.write(ByteBuffer.wrap(other), start + offset);
    }
  }

  /** Returns whether the data areas are identical. */
  static boolean sameData(Path a, Path b) throws IOException {
    Superblock own = superblock(a);
    long start = own.dataOffset() * SectorRange.SECTOR_BYTES;
    long length = own.size() * SectorRange.SECTOR_BYTES;
    // A mapping without an arena would keep its file system mounted until a garbage collection.
    try (var left = FileChannel.open(a, StandardOpenOption.READ);
        var right = FileChannel.open(b, StandardOpenOption.READ);
        Arena arena = Arena.ofConfined()) {
      return left.map(FileChannel.MapMode.READ_ONLY, start, length, arena)
              .mismatch(right.map(FileChannel.MapMode.READ_ONLY, start, length, arena))
          < 0;
    }
  }

  /** Returns the value for {@code --assemble}. */
  static String assemble(String name, List<Path> files) {
    return name + "=" + String.join(",", files.stream().map(Path::toString).toList());
  }

  /** Returns an invocation of {@code mirrorctl} with these arguments in a separate process. */
  static Tool mirrorctl(Object... arguments) {
    var command = new ArrayList<Object>(Jvm.mirrorctl());
    command.addAll(List.of(arguments));
    return Tool.of(command);
  }
}
