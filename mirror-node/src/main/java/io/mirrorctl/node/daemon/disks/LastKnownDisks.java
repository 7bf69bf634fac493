package io.mirrorctl.node.daemon.disks;

import com.google.common.collect.ImmutableList;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.block.PreallocatedAtomicFile;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import org.jspecify.annotations.Nullable;
import tools.jackson.core.JacksonException;

/**
 * A file-backed record of the disks that the node's arrays had when they were last in use. The node
 * uses the record to find replacement disks that the configuration does not list yet, and to detect
 * swapped device names. The record is always verified against the superblocks. It therefore does no
 * harm if the file is outdated or missing, or belongs to another node. The file also records which
 * host last attached each array.
 *
 * <p>Threading: safe to call from any thread. A failure to save is logged and is otherwise
 * harmless, because the record is only a hint.
 */
public final class LastKnownDisks {
  private static final System.Logger LOG = System.getLogger(LastKnownDisks.class.getName());

  /**
   * The maximum number of arrays in the record. When the limit is exceeded, only the most recently
   * used arrays are kept.
   */
  private static final int MAX_ARRAYS = 256;

  private static final long MAX_FILE_BYTES = 1 << 20;

  private final Optional<Path> file;

  /** The arrays by name, with the most recently changed array last. */
  private final Map<String, ArrayDisks> arrays = new LinkedHashMap<>();

  /** The host that last attached each array, by array UUID. */
  private final Map<UUID, ExclusiveClientAttachLock.Claim> claims = new ConcurrentHashMap<>();

  /**
   * The last known state of an array.
   *
   * @param array the array's UUID
   * @param disks the members and spares, under every name that might refer to them
   * @param holders the device UUIDs of the disks that held all data; empty if an earlier version
   *     wrote the entry
   */
  public record ArrayDisks(UUID array, ImmutableList<String> disks, ImmutableList<UUID> holders) {
    /** Returns the disk names to display. Names that survive a reboot are preferred. */
    List<String> displayNames() {
      return PersistentDeviceNameResolver.HOST.persistent(disks);
    }
  }

  /** An entry as it is stored in the file. */
  private record Entry(
      String name,
      String uuid,
      List<String> disks,
      @Nullable List<UUID> holders,
      ExclusiveClientAttachLock.@Nullable Claim attached) {}

  private record Content(List<Entry> arrays) {}

  /**
   * Loads the record from the file.
   *
   * @param file the file; if empty, the record is kept only in memory
   */
  public LastKnownDisks(Optional<Path> file) {
    this.file = file;
    file.ifPresent(this::load);
  }

  private void load(Path from) {
    try {
      if (Files.size(from) > MAX_FILE_BYTES) {
        throw new IOException("the file is too long");
      }
      for (Entry entry :
          ControlSocketJsonSettings.MAPPER
              .readValue(Files.readAllBytes(from), Content.class)
              .arrays()) {
        arrays.put(
            entry.name(),
            new ArrayDisks(
                MdUuid.parse(entry.uuid()),
                ImmutableList.copyOf(entry.disks()),
                entry.holders() == null
                    ? ImmutableList.of()
                    : ImmutableList.copyOf(entry.holders())));
        if (entry.attached() != null) {
          claims.put(MdUuid.parse(entry.uuid()), entry.attached());
        }
      }
    } catch (NoSuchFileException e) {
      // This is the first start.
    } catch (IOException | JacksonException | IllegalArgumentException | NullPointerException e) {
      LOG.log(
          Level.WARNING,
          "the record of last known disks in {0} cannot be read and will be replaced: {1}",
          from,
          e.getMessage());
    }
  }

  /** Returns the record of the array that last ran under the given name. */
  public synchronized Optional<ArrayDisks> of(String name) {
    return Optional.ofNullable(arrays.get(name));
  }

  /** Returns all disks that any of the arrays had. */
  synchronized List<String> allDisks() {
    return arrays.values().stream().flatMap(last -> last.disks().stream()).distinct().toList();
  }

  /**
   * Returns the recorded disks of the array with the given UUID, regardless of the name under which
   * the array ran.
   */
  synchronized List<String> disksOf(UUID array) {
    return arrays.values().stream()
        .filter(last -> last.array().equals(array))
        .flatMap(last -> last.disks().stream())
        .distinct()
        .toList();
  }

  /**
   * Records the current disks of an array. If the disks have changed, this method blocks while it
   * writes the file.
   */
  public synchronized void record(String name, ArrayDisks current) {
    if (current.equals(arrays.get(name))) {
      return;
    }
    arrays.remove(name);
    arrays.put(name, current);
    if (arrays.size() > MAX_ARRAYS) {
      arrays.remove(arrays.keySet().iterator().next());
    }
    save();
  }

  /** Returns the record of which host last attached the given array. */
  public ExclusiveClientAttachLock.Claim claim(UUID array) {
    return claims.getOrDefault(array, ExclusiveClientAttachLock.Claim.NONE);
  }

  /**
   * Replaces the in-memory record of which host has attached the given array. Call this method when
   * the recorded attachment is no longer valid. The caller must {@linkplain #save save} the change.
   */
  public void setClaim(UUID array, ExclusiveClientAttachLock.Claim current) {
    claims.put(array, current);
  }

  /**
   * Records which host has now attached the given array, and saves the file. This method blocks,
   * and returns false if the file cannot be written.
   */
  public synchronized boolean persistClaim(UUID array, ExclusiveClientAttachLock.Claim current) {
    ExclusiveClientAttachLock.Claim before = claim(array);
    claims.put(array, current);
    boolean saved = save();
    if (!saved) {
      claims.put(array, before);
    }
    return saved;
  }

  /** Writes the file. This method blocks, and returns false if writing fails. */
  @CanIgnoreReturnValue
  public synchronized boolean save() {
    return file.isEmpty() || write(file.get());
  }

  private boolean write(Path to) {
    var content =
        new Content(
            arrays.entrySet().stream()
                .map(array ->
                    new Entry(
                        array.getKey(),
                        MdUuid.format(array.getValue().array()),
                        array.getValue().disks(),
                        array.getValue().holders(),
                        claims.get(array.getValue().array())))
                .toList());
    try {
      Files.createDirectories(to.getParent());
      new PreallocatedAtomicFile(to)
          .replace(ControlSocketJsonSettings.MAPPER.writeValueAsBytes(content));
      return true;
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "the record of last known disks cannot be saved in {0}: {1}; make its"
              + " directory writable, or name another with XDG_STATE_HOME",
          to,
          e.getMessage());
      return false;
    }
  }
}
