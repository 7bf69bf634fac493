package io.mirrorctl.node.simulation;

/**
 * Hosts that attach one volume of a simulated cluster and keep writing to it. They check their own
 * safety rules throughout, and fail the run if the volume is deleted while they have reserved it.
 * Only the simulation's own thread may call the methods.
 */
public interface VolumeClients {

  /** Acts as an operator, or injects a fault that ends within a minute and a half. */
  void injectRandomEvent();

  /** Waits for the end of those faults, and then until the hosts write, if the volume exists. */
  void awaitService();

  /** Detaches all hosts after {@link #awaitService}, so that the volume can be deleted. */
  void detach();
}
