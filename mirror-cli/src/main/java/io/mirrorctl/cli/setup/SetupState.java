package io.mirrorctl.cli.setup;

import static java.util.Objects.requireNonNull;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The record of the last run of {@code setup}. The only service that reads it is the shutdown
 * service of a witness; see {@link WitnessZooKeeper}.
 *
 * @param files the generated text of each file, which is used to detect later edits
 * @param units the enabled units, in the order in which they start
 * @param pendingRestarts the units that have not been restarted since their files changed
 */
record SetupState(
    HostSetupSettings settings,
    Map<String, String> files,
    List<String> units,
    List<String> pendingRestarts) {
  SetupState {
    requireNonNull(settings);
    files = ImmutableMap.copyOf(files);
    units = List.copyOf(units);
    pendingRestarts = List.copyOf(pendingRestarts);
  }

  /**
   * The file that records the pools. It is separate, because earlier releases reject unknown keys,
   * and their {@code setup} must still work after a downgrade.
   */
  static final String POOLS = "/etc/mirrorctl/setup-pools.json";

  static Optional<SetupState> load(HostSystem host) throws IOException {
    Optional<SetupState> state = read(host, HostSystem.SETUP_STATE, SetupState.class);
    if (state.isEmpty()) {
      return state;
    }
    HostPools pools = read(host, POOLS, HostPools.class).orElse(HostPools.NONE);
    return state.map(
        own -> new SetupState(own.settings.with(pools), own.files, own.units, own.pendingRestarts));
  }

  private static <T extends Record> Optional<T> read(HostSystem host, String file, Class<T> type)
      throws IOException {
    Optional<String> text = host.read(file);
    try {
      return text.isEmpty()
          ? Optional.empty()
          : Optional.of(VersionedJsonCodec.decode(text.get(), type));
    } catch (IOException e) {
      throw new IOException(
          "cannot read %s: %s; restore it from a backup, or edit the files in /etc/mirrorctl/ manually"
              .formatted(file, e.getMessage()),
          e);
    }
  }

  void save(HostSystem host) throws IOException {
    if (settings.pools().equals(HostPools.NONE)) {
      SizeLimitedFileIo.delete(host.path(POOLS));
    } else {
      write(host, POOLS, settings.pools());
    }
    write(host, HostSystem.SETUP_STATE, this);
  }

  private static void write(HostSystem host, String file, Record value) throws IOException {
    String text = VersionedJsonCodec.encode(value);
    if (!host.read(file).equals(Optional.of(text))) {
      host.write(file, text);
    }
  }
}
