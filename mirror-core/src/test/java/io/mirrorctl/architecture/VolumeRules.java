package io.mirrorctl.architecture;

import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The dependency rules of volumes and snapshots. See the map in ARCHITECTURE.md. */
public final class VolumeRules {
  /** Each package may use those before it. */
  private static final List<String> LAYERS =
      List.of(
          "volume.state",
          "volume.space",
          "volume.replacement",
          "volume.snapshot",
          "volume.lifecycle",
          "volume.restore",
          "volume.replica",
          "volume");

  private VolumeRules() {}

  /**
   * Returns the rules of mirror-volumes.
   *
   * @param root the parent package of {@code volume}
   */
  public static List<Rule> under(String root) {
    Map<String, List<String>> mayUse = new HashMap<>();
    for (int i = 0; i < LAYERS.size(); i++) {
      mayUse.put(LAYERS.get(i), LAYERS.subList(0, i));
    }
    return List.of(
        PackageMap.of(root, "volume", mayUse),
        EnvRules.time(root, "volume"),
        EnvRules.parking(root, "volume"),
        EnvRules.randomness(root, "volume"),
        EnvRules.threads(root, "volume"));
  }
}
