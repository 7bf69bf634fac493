package io.mirrorctl.cli.setup;

import static java.util.Objects.requireNonNull;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.cli.host.HostSystem;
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

  static Optional<SetupState> load(HostSystem host) throws IOException {
    Optional<String> text = host.read(HostSystem.SETUP_STATE);
    try {
      return text.isEmpty()
          ? Optional.empty()
          : Optional.of(VersionedJsonCodec.decode(text.get(), SetupState.class));
    } catch (IOException e) {
      throw new IOException(
          "cannot read %s: %s; restore it from a backup, or edit the files in /etc/mirrorctl/ manually"
              .formatted(HostSystem.SETUP_STATE, e.getMessage()),
          e);
    }
  }

  void save(HostSystem host) throws IOException {
    String text = VersionedJsonCodec.encode(this);
    if (!host.read(HostSystem.SETUP_STATE).equals(Optional.of(text))) {
      host.write(HostSystem.SETUP_STATE, text);
    }
  }
}
