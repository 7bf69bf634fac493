package io.mirrorctl.volume.state;

import java.util.List;
import java.util.Optional;

/**
 * A request to create a volume.
 *
 * @param sizeBytes the size, which is rounded up to a multiple of 4096
 * @param members the number of copies; ignored if {@code pools} is not empty
 * @param sectorBytes 512 or 4096, or 0 for the smallest size that the chosen pools allow
 * @param pools the pool of each copy as {@code HOST:POOL}, or empty to choose them automatically
 * @param coherent whether the requests of different nodes are serialized
 * @param preferredHost a host that gets a copy if it has room
 * @param origin what is stored with a new volume
 */
public record VolumeRequest(
    String name,
    long sizeBytes,
    int members,
    int sectorBytes,
    List<String> pools,
    boolean coherent,
    Optional<String> preferredHost,
    Optional<VolumeOrigin> origin) {
  public VolumeRequest {
    pools = List.copyOf(pools);
    members = pools.isEmpty() ? members : pools.size();
  }

  /** Creates an operator's request, which has neither a preferred host nor an origin. */
  public VolumeRequest(
      String name,
      long sizeBytes,
      int members,
      int sectorBytes,
      List<String> pools,
      boolean coherent) {
    this(
        name, sizeBytes, members, sectorBytes, pools, coherent, Optional.empty(), Optional.empty());
  }

  /** Returns the request for a volume with two copies in automatically chosen pools. */
  public static VolumeRequest of(String name, long sizeBytes) {
    return new VolumeRequest(name, sizeBytes, 2, 0, List.of(), false);
  }
}
