<!-- RabbitMQ's load generator, for benchmark_rabbitmq.py. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>varve</groupId>
  <artifactId>rabbitmq-benchmark-client</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>com.rabbitmq</groupId>
      <artifactId>perf-test</artifactId>
      <version>2.22.1</version>
    </dependency>
  </dependencies>
</project>
