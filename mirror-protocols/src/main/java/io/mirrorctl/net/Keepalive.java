package io.mirrorctl.net;

import java.io.IOException;
import java.net.StandardSocketOptions;
import java.nio.channels.SocketChannel;
import jdk.net.ExtendedSocketOptions;

/**
 * When the kernel asks a silent peer whether it is there, and how often before it gives it up.
 *
 * @param idle seconds until it asks first
 * @param interval seconds between two questions
 */
public record Keepalive(int idle, int interval, int count) {

  /** Has the kernel do so from now on; nothing happens to a Unix socket, or one that has ended. */
  public void startOn(SocketChannel socket) {
    if (!socket.supportedOptions().contains(ExtendedSocketOptions.TCP_KEEPIDLE)) {
      return;
    }
    try {
      socket.setOption(StandardSocketOptions.SO_KEEPALIVE, true);
      socket.setOption(ExtendedSocketOptions.TCP_KEEPINTERVAL, interval);
      socket.setOption(ExtendedSocketOptions.TCP_KEEPCOUNT, count);
      socket.setOption(ExtendedSocketOptions.TCP_KEEPIDLE, idle);
    } catch (IOException e) {
      // it has ended, or will be noticed later
    }
  }
}
