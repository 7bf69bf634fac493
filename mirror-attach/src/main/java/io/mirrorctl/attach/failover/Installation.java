package io.mirrorctl.attach.failover;

import io.mirrorctl.nbd.failover.FailoverSettings;
import java.io.IOException;
import java.util.List;

/** The files in {@code /etc} through which a host follows a change of an array's settings. */
public interface Installation {
  /**
   * Returns the configuration for changed settings, and changes nothing.
   *
   * @throws IOException with the reason if this host cannot run them
   */
  FailoverConfig prepare(FailoverConfig current, FailoverSettings next) throws IOException;

  /** Returns the units that are bound to the guard now, which an interruption may have changed. */
  List<String> boundUnits(String array) throws IOException;

  /** Binds exactly the units of a configuration to the guard. */
  void bind(FailoverConfig config) throws IOException;

  /** Stores a configuration for the next supervisor. */
  void store(FailoverConfig config) throws IOException;
}
