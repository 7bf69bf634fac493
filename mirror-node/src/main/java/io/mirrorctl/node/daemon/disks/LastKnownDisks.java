package io.mirrorctl.node.daemon.disks;

import com.google.common.collect.ImmutableList;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.StateFile.FailurePolicy;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import java.io.IOException;
import java.lang.System.Logger.Level;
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
 * A file-backed record of the state that the node's arrays had when they were last in use. For each
 * array, it holds three things:
 *
 * <ul>
 *   <li><b>The names of the disks,</b> with which the node finds replacement disks that the
 *       configuration does not list yet, and detects swapped device names. The names are always
 *       verified against the superblocks.
 *   <li><b>The disks that held all data.</b> If the current disk is absent, this list lets a
 *       standalone node refuse {@code --run} with a stale disk. The list is saved in the background
 *       and can be out of date, so it never proves that a disk is current.
 *   <li><b>The claim of the host that last attached the array,</b> which keeps a second host out
 *       after a restart of the node.
 * </ul>
 *
 * <p>Losing the file therefore removes two safety checks, and space is reserved so that it can be
 * saved on a full file system. If saving fails nevertheless, the failure is logged and the old file
 * remains. The array keeps running, but {@link #persistClaim} admits no new client.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class LastKnownDisks {
  private static final System.Logger LOG = System.getLogger(LastKnownDisks.class.getName());

  /**
   * The maximum number of arrays in the record. When the limit is exceeded, only the most recently
   * used arrays are kept.
   */
  private static final int MAX_ARRAYS = 512;

  private final Optional<StateFile> file;

  /** Whether the last attempt to write the file failed. */
  private boolean unsaved;

  /** Whether the file ends with a line feed; see {@link #isMarked}. */
  private boolean marked;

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
    this.file = file.map(path -> new StateFile(path, FailurePolicy.RESERVE_SPACE));
    this.file.ifPresent(this::load);
  }

  private void load(StateFile from) {
    try {
      Optional<String> text = from.read();
      if (text.isEmpty()) {
        return;
      }
      for (Entry entry :
          ControlSocketJsonSettings.MAPPER.readValue(text.get(), Content.class).arrays()) {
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
      marked = text.get().endsWith("\n");
    } catch (IOException | JacksonException | IllegalArgumentException | NullPointerException e) {
      LOG.log(
          Level.WARNING,
          "the record of last known disks in {0} cannot be read and will be replaced: {1}",
          from.path(),
          e.getMessage());
    }
  }

  public Optional<Path> path() {
    return file.map(StateFile::path);
  }

  /**
   * Returns whether the file was last written by a node that maintains the {@link
   * CurrentDiskRecordStore}. The mark is a final line feed, which earlier releases accept but never
   * write. They would reject a file with an additional key.
   */
  synchronized boolean isMarked() {
    return marked;
  }

  /** Adds the mark when the next array is recorded. */
  synchronized void mark() {
    unsaved |= !marked;
    marked = true;
  }

  /** Returns the record of the array that last ran under the given name. */
  public synchronized Optional<ArrayDisks> of(String name) {
    return Optional.ofNullable(arrays.get(name));
  }

  /** Returns all disks that any of the arrays had, except the files in pools. */
  synchronized List<String> allDisks() {
    return arrays.values().stream()
        .flatMap(last -> last.disks().stream())
        .filter(disk -> !PoolFileNames.isPoolFile(disk))
        .distinct()
        .toList();
  }

  /** Returns the UUIDs of the arrays whose disks are files in pools. */
  public synchronized List<UUID> volumes() {
    return arrays.values().stream()
        .filter(last -> last.disks().stream().anyMatch(PoolFileNames::isPoolFile))
        .map(ArrayDisks::array)
        .toList();
  }

  /** Removes the entries and the claim of an array that no longer exists. This method blocks. */
  public synchronized void erase(UUID array) {
    claims.remove(array);
    if (arrays.values().removeIf(last -> last.array().equals(array))) {
      save();
    }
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
   * Records the current disks of an array. If the disks have changed or the last write failed, this
   * method blocks while it writes the file.
   */
  public synchronized void record(String name, ArrayDisks current) {
    if (!unsaved && current.equals(arrays.get(name))) {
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
    unsaved = file.isPresent() && !write(file.get());
    return !unsaved;
  }

  private boolean write(StateFile to) {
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
      to.createDirectories();
      to.write(ControlSocketJsonSettings.MAPPER.writeValueAsString(content) + (marked ? "\n" : ""));
      return true;
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "the record of last known disks cannot be saved in {0}: {1}; make its"
              + " directory writable, or name another with XDG_STATE_HOME",
          to.path(),
          e.getMessage());
      return false;
    }
  }
}
