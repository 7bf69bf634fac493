package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.disks.PoolFileNames;
import io.mirrorctl.node.daemon.pools.PoolCatalog;
import io.mirrorctl.node.daemon.pools.PoolView;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.util.List;

/**
 * Resolves the names that operators give to pools and their files.
 *
 * <p>Threading: any thread.
 */
record PoolNames(PoolCatalog pools, Volumes volumes, RunningArrayRegistry arrays) {
  /** Returns the pool {@code HOST:POOL}, or the only pool with the name {@code POOL}. */
  PoolView pool(String name) throws ArrayException {
    List<PoolView> found = matching(pools.pools(), name);
    if (found.isEmpty()) {
      found = matching(pools.refresh(), name);
    }
    if (found.size() == 1) {
      return found.getFirst();
    }
    List<PoolView> offered = found.isEmpty() ? pools.pools() : found;
    throw ArrayException.failed(
        offered.isEmpty()
            ? "there is no pool %s; create one with mirrorctl setup --pool DIRECTORY"
                .formatted(name)
            : "%s is not the name of one pool; specify one of %s"
                .formatted(
                    name, String.join(", ", offered.stream().map(PoolView::label).toList())));
  }

  private static List<PoolView> matching(List<PoolView> all, String name) {
    return all.stream()
        .filter(pool -> pool.label().equals(name) || pool.name().equals(name))
        .toList();
  }

  /** Returns {@code HOST:POOL/FILE}. */
  String describe(VolumeFile file) {
    return pools.find(file.pool()).map(PoolView::label).orElse(file.pool().toString())
        + "/"
        + file.name();
  }

  /** Returns the members of a volume whose pools are known. */
  List<PoolOverview.Member> members(VolumeRecord volume) {
    return volume.memberFiles().stream()
        .flatMap(file ->
            pools.find(file.pool()).stream()
                .map(pool ->
                    new PoolOverview.Member(pool.label(), pool.pool().location(file.fileName()))))
        .toList();
  }

  /** Returns the path or URL that a request's name stands for. */
  String locate(NodeRequest.Locate request) throws IOException {
    String name = request.name();
    int slash = name.indexOf('/');
    if (slash >= 0) {
      MemberFileName file =
          MemberFileName.tryParse(name.substring(slash + 1))
              .orElseThrow(() -> ArrayException.failed(name + " is not the name of a member file"));
      return pool(name.substring(0, slash)).pool().location(file);
    }
    PoolView pool = pool(name);
    String array = request.array().orElse("");
    List<String> files =
        volumes.find(array).stream()
            .flatMap(record -> record.memberFiles().stream())
            .filter(file -> file.pool().equals(pool.uuid()))
            .map(file -> pool.pool().location(file.fileName()))
            .toList();
    if (files.size() > 1) {
      throw ArrayException.failed(
          "%s has more than one member in %s; name one of them: %s"
              .formatted(array, pool.label(), String.join(", ", files)));
    }
    if (files.isEmpty()) {
      throw ArrayException.failed(
          "%s has no member in %s; mirrorctl detail %s lists the members"
              .formatted(array, pool.label(), array));
    }
    return knownAs(array, files.getFirst());
  }

  /** A running array keeps the URL with which it has opened a member. */
  private String knownAs(String array, String location) {
    return arrays.state(array).running().stream()
        .flatMap(running -> running.status().members().stream())
        .map(ArrayStatus.MemberStatus::disk)
        .filter(disk -> PoolFileNames.of(disk).equals(PoolFileNames.of(location)))
        .findFirst()
        .orElse(location);
  }
}
