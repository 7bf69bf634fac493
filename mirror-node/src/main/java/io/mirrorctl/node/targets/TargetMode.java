package io.mirrorctl.node.targets;

/**
 * The earlier name of {@link IscsiTargetMultipathMode}.
 *
 * @deprecated Use {@link IscsiTargetMultipathMode}.
 */
@Deprecated
public sealed interface TargetMode permits IscsiTargetMultipathMode {
  TargetMode ACTIVE_ACTIVE = IscsiTargetMultipathMode.ACTIVE_ACTIVE;
  TargetMode BALANCED = IscsiTargetMultipathMode.BALANCED;
  TargetMode ACTIVE_STANDBY = IscsiTargetMultipathMode.ACTIVE_STANDBY;
  TargetMode ACTIVE_UNAVAILABLE = IscsiTargetMultipathMode.ACTIVE_UNAVAILABLE;
  TargetMode PROXY = IscsiTargetMultipathMode.PROXY;

  /** See {@link IscsiTargetMultipathMode#of}. */
  static TargetMode of(String word, boolean balanced) {
    return IscsiTargetMultipathMode.of(word, balanced);
  }

  /** Returns all constants in their order of declaration. */
  static TargetMode[] values() {
    return IscsiTargetMultipathMode.values();
  }

  /** Returns the constant with the given name. */
  static TargetMode valueOf(String name) {
    return IscsiTargetMultipathMode.valueOf(name);
  }

  /** Returns the name of the constant. */
  String name();

  /** Returns the position of the constant in {@link #values}. */
  int ordinal();

  /** See {@link IscsiTargetMultipathMode#word}. */
  String word();
}
