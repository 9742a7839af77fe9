# Exports the DHCPv6 leases of a Windows server to leases.csv, for windows.py.
Get-DhcpServerv6Scope | ForEach-Object { $scope = $_
  Get-DhcpServerv6Lease -Prefix $scope.Prefix | Select-Object IPAddress, ClientDuid, Iaid, AddressType,
    @{ n = 'Valid';     e = { $scope.ValidLifeTime.TotalSeconds } },
    @{ n = 'Preferred'; e = { $scope.PreferredLifeTime.TotalSeconds } },
    @{ n = 'Expires';   e = { ([DateTimeOffset] $_.LeaseExpiryTime).ToUnixTimeSeconds() } }
} | Export-Csv leases.csv -NoTypeInformation
