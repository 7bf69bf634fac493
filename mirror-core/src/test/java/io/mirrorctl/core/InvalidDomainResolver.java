package io.mirrorctl.core;

import com.google.common.util.concurrent.Uninterruptibles;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.net.spi.InetAddressResolver;
import java.net.spi.InetAddressResolverProvider;
import java.util.stream.Stream;

/**
 * A name resolver that immediately fails lookups in {@code .invalid}, which a network resolver may
 * take a long time to reject. The JDK loads this provider automatically in all modules.
 */
public final class InvalidDomainResolver extends InetAddressResolverProvider {
  /** A name for which no name server answers. */
  public static final String UNANSWERED = "unanswered.invalid";

  @Override
  public InetAddressResolver get(Configuration configuration) {
    InetAddressResolver system = configuration.builtinResolver();
    return new InetAddressResolver() {
      @Override
      public Stream<InetAddress> lookupByName(String host, LookupPolicy policy)
          throws UnknownHostException {
        if (host.equals(UNANSWERED)) {
          Uninterruptibles.sleepUninterruptibly(TestTimeout.AFTER);
        }
        if (host.endsWith(".invalid")) {
          throw new UnknownHostException(host);
        }
        return system.lookupByName(host, policy);
      }

      @Override
      public String lookupByAddress(byte[] address) throws UnknownHostException {
        return system.lookupByAddress(address);
      }
    };
  }

  @Override
  public String name() {
    return "no network for .invalid";
  }
}
