<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.mirrorctl</groupId>
    <artifactId>mirrorctl-parent</artifactId>
    <version>0.7.0</version>
  </parent>
  <artifactId>mirror-simulation</artifactId>
  <name>mirror-simulation</name>
  <description>Simulated disks and clusters, for tests and for mirrorctl simulate</description>

  <properties>
    <module.name>io.mirrorctl.simulation</module.name>
    <test.slowForks>4</test.slowForks>
    <test.order>reversealphabetical</test.order>
  </properties>

  <!-- The tests of mirror-core and mirror-dlm need the simulators, but this module depends on both, and Maven allows no
       cycle. Those two modules therefore compile the packages core.simulation and dlm.simulation with their tests. -->

  <dependencies>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-core</artifactId>
    </dependency>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-cluster</artifactId>
    </dependency>
  </dependencies>

  <profiles>
    <profile>
      <!-- With -Dmaven.test.skip, the test jars are not built. -->
      <id>tests</id>
      <activation>
        <property>
          <name>!maven.test.skip</name>
        </property>
      </activation>
      <dependencies>
        <dependency>
          <groupId>io.mirrorctl</groupId>
          <artifactId>mirror-core</artifactId>
          <type>test-jar</type>
          <scope>test</scope>
        </dependency>
        <dependency>
          <groupId>io.mirrorctl</groupId>
          <artifactId>mirror-dlm</artifactId>
          <type>test-jar</type>
          <scope>test</scope>
        </dependency>
        <dependency>
          <groupId>io.mirrorctl</groupId>
          <artifactId>mirror-cluster</artifactId>
          <type>test-jar</type>
          <scope>test</scope>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
