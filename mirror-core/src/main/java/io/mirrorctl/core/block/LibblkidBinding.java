package io.mirrorctl.core.block;

import static java.nio.charset.StandardCharsets.US_ASCII;

import java.lang.foreign.AddressLayout;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.SymbolLookup;
import java.lang.foreign.ValueLayout;
import java.lang.invoke.MethodHandle;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * A binding to {@code libblkid.so.1} from util-linux, the library that Linux tools use to identify
 * the contents of a disk. The library is optional and is used only if it is installed on the host.
 *
 * <p>Threading: thread-safe; each call uses its own probe.
 */
@SuppressWarnings("restricted") // This class exists to call native functions.
final class LibblkidBinding {
  private static final System.Logger LOG = System.getLogger(LibblkidBinding.class.getName());
  private static final String LIBRARY = "libblkid.so.1";
  private static final int MAX_SIGNATURES = 64;

  /**
   * The suffix for the names of partition table types. It distinguishes a partition table type from
   * a file system type with the same name.
   */
  static final String PARTITION_TABLE_SUFFIX = " partition table";

  private static final int SUPERBLOCK_TYPE = 1 << 5;
  private static final int SUPERBLOCK_MAGIC = 1 << 9;
  private static final int PARTITIONS_MAGIC = 1 << 3;

  private static final ValueLayout.OfInt INT = ValueLayout.JAVA_INT;
  private static final ValueLayout.OfLong LONG = ValueLayout.JAVA_LONG;
  private static final AddressLayout POINTER = ValueLayout.ADDRESS;

  private static final Optional<LibblkidBinding> INSTALLED = load();

  private final MethodHandle newProbe;
  private final MethodHandle freeProbe;
  private final MethodHandle setDevice;
  private final MethodHandle enableSuperblocks;
  private final MethodHandle setSuperblocksFlags;
  private final MethodHandle enablePartitions;
  private final MethodHandle setPartitionsFlags;
  private final MethodHandle doProbe;
  private final MethodHandle lookupValue;

  private LibblkidBinding(SymbolLookup library) {
    newProbe = link(library, "blkid_new_probe", FunctionDescriptor.of(POINTER));
    freeProbe = link(library, "blkid_free_probe", FunctionDescriptor.ofVoid(POINTER));
    setDevice =
        link(
            library,
            "blkid_probe_set_device",
            FunctionDescriptor.of(INT, POINTER, INT, LONG, LONG));
    FunctionDescriptor setting = FunctionDescriptor.of(INT, POINTER, INT);
    enableSuperblocks = link(library, "blkid_probe_enable_superblocks", setting);
    setSuperblocksFlags = link(library, "blkid_probe_set_superblocks_flags", setting);
    enablePartitions = link(library, "blkid_probe_enable_partitions", setting);
    setPartitionsFlags = link(library, "blkid_probe_set_partitions_flags", setting);
    doProbe = link(library, "blkid_do_probe", FunctionDescriptor.of(INT, POINTER));
    lookupValue =
        link(
            library,
            "blkid_probe_lookup_value",
            FunctionDescriptor.of(INT, POINTER, POINTER, POINTER, POINTER));
  }

  private static MethodHandle link(
      SymbolLookup library, String name, FunctionDescriptor descriptor) {
    MemorySegment symbol =
        library
            .find(name)
            .orElseThrow(() -> new IllegalArgumentException(LIBRARY + " has no " + name));
    return Linker.nativeLinker().downcallHandle(symbol, descriptor);
  }

  private static Optional<LibblkidBinding> load() {
    try {
      return Optional.of(new LibblkidBinding(SymbolLookup.libraryLookup(LIBRARY, Arena.global())));
    } catch (IllegalArgumentException | UnsatisfiedLinkError e) {
      LOG.log(System.Logger.Level.DEBUG, "probing disks without {0}: {1}", LIBRARY, e.getMessage());
      return Optional.empty();
    }
  }

  /** Returns the library, if it is installed and provides all required functions. */
  static Optional<LibblkidBinding> installed() {
    return INSTALLED;
  }

  /**
   * Returns the library's names for the signatures in a file: file systems, volumes, RAID members
   * and partition tables, as {@code wipefs} lists them. If probing fails partway, returns the
   * signatures found so far.
   */
  List<String> probeTypes(int fd) {
    var types = new ArrayList<String>();
    MemorySegment probe = MemorySegment.NULL;
    try {
      probe = (MemorySegment) newProbe.invokeExact();
      if (probe.equals(MemorySegment.NULL)
          || (int) setDevice.invokeExact(probe, fd, 0L, 0L) != 0
          || (int) enableSuperblocks.invokeExact(probe, 1) != 0
          || (int) setSuperblocksFlags.invokeExact(probe, SUPERBLOCK_TYPE | SUPERBLOCK_MAGIC) != 0
          || (int) enablePartitions.invokeExact(probe, 1) != 0
          || (int) setPartitionsFlags.invokeExact(probe, PARTITIONS_MAGIC) != 0) {
        return types;
      }
      while (types.size() < MAX_SIGNATURES && (int) doProbe.invokeExact(probe) == 0) {
        String type = value(probe, "TYPE");
        types.add(type.isEmpty() ? value(probe, "PTTYPE") + PARTITION_TABLE_SUFFIX : type);
      }
      return types;
    } catch (Throwable t) {
      throw Libc.callFailure("libblkid", t);
    } finally {
      free(probe);
    }
  }

  /**
   * Returns a property of the last signature found, or an empty string if it has no such property.
   */
  private String value(MemorySegment probe, String name) throws Throwable {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment text = arena.allocate(POINTER);
      MemorySegment length = arena.allocate(LONG);
      int found = (int) lookupValue.invokeExact(probe, arena.allocateFrom(name), text, length);
      if (found != 0) {
        return "";
      }
      MemorySegment value = text.get(POINTER, 0).reinterpret(length.get(LONG, 0));
      String read = new String(value.toArray(ValueLayout.JAVA_BYTE), US_ASCII);
      int end = read.indexOf('\0');
      return end < 0 ? read : read.substring(0, end);
    }
  }

  private void free(MemorySegment probe) {
    if (!probe.equals(MemorySegment.NULL)) {
      try {
        freeProbe.invokeExact(probe);
      } catch (Throwable t) {
        throw Libc.callFailure("blkid_free_probe", t);
      }
    }
  }
}
